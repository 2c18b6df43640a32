package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/net/websocket"
)

var (
	mebibyte       = bytes.Repeat(block, 16)
	mebibyteDigest = must(digest(bytes.NewReader(mebibyte)))
)

// workloads lists the traffic of the soak. Stalled streams share HTTP/2 connections with well-behaved ones.
func workloads(address, tlsAddress string, config *tls.Config) []workload {
	const second = time.Second
	http1 := httpClient{"http://" + address, &http.Transport{MaxIdleConnsPerHost: 64}}
	closing := httpClient{"http://" + address, &http.Transport{DisableKeepAlives: true}}
	http2 := httpClient{"https://" + tlsAddress, &http.Transport{TLSClientConfig: config.Clone(), ForceAttemptHTTP2: true}}
	channels := []channel{dial(address, nil), dial(address, nil), dial(tlsAddress, config), dial(tlsAddress, config)}
	anyChannel := func() channel { return channels[rand.N(len(channels))] }

	all := []workload{
		{"a connection per request", 4, second, bounded(closing.small)},
		{"WebSockets", 1000, 10 * second, streaming(30*second, webSocket("ws://"+address, nil))},
		{"WebSockets over TLS", 100, 10 * second, streaming(30*second, webSocket("wss://"+tlsAddress, config))},
		{"gRPC calls", 8, second, bounded(func(ctx context.Context) error { return smallCall(ctx, anyChannel()) })},
		{"gRPC streams", 120, 5 * second, streaming(5*second, func(ctx context.Context) (step, error) {
			stream, err := anyChannel().open(ctx, "Echo")
			return func(number int) error { return roundTrip(stream, strconv.Itoa(number)) }, err
		})},
		{"gRPC cancellations", 2, second, bounded(func(ctx context.Context) error { return anyChannel().cancelStream(ctx) })},
		{"stalled: gRPC uploads", 8, 5 * second, stalled(func(ctx context.Context) error { return anyChannel().stallUpload(ctx) })},
		{"stalled: gRPC downloads", 8, 5 * second, stalled(func(ctx context.Context) error {
			_, err := anyChannel().download(ctx, 1<<20, len(block))
			return err
		})},
		{"stalled: request headers", 50, 5 * second, stalled(partial(address, "GET /digest HTTP/1.1\r\nHost: a\r\nX-Slow: "))},
		{"stalled: request bodies", 50, 5 * second, stalled(partial(address, "PUT /digest HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n1"))},
	}
	for protocol, c := range map[string]httpClient{"HTTP/1.1": http1, "HTTP/2": http2} {
		all = append(all,
			workload{protocol + " requests", 8, second, bounded(c.small)},
			workload{protocol + " uploads of 1 MiB", 2, 8 * second, bounded(c.upload)},
			workload{protocol + " downloads of 1 MiB", 2, 8 * second, bounded(c.download)},
			workload{protocol + " server-sent events", 60, 5 * second, streaming(0, c.events)},
			workload{"stalled: " + protocol + " downloads", 8, 5 * second, stalled(c.stallDownload)},
			workload{"stalled: " + protocol + " upstreams", 8, 5 * second, stalled(c.stallUpload)},
		)
	}
	return all
}

type httpClient struct {
	base      string
	transport *http.Transport
}

// send returns the body of a 200 response. It is released when ctx ends.
func (c httpClient) send(ctx context.Context, method, path string, body io.Reader) (io.Reader, error) {
	response, err := c.transport.RoundTrip(must(http.NewRequestWithContext(ctx, method, c.base+path, body)))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { response.Body.Close() })
	return response.Body, expect(response.StatusCode, http.StatusOK)
}

// post sends content and checks that the server received all of it. net/http does not retry a POST that was written.
func (c httpClient) post(ctx context.Context, content io.Reader, wanted string) error {
	body, err := c.send(ctx, "POST", "/digest", content)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	return expect(string(text), wanted)
}

func (c httpClient) small(ctx context.Context) error { return c.post(ctx, nil, "0 0") }

func (c httpClient) upload(ctx context.Context) error {
	var content io.Reader = bytes.NewReader(mebibyte)
	if rand.N(2) == 0 {
		// Hides the length, so that HTTP/1.1 uses chunks.
		content = io.MultiReader(content)
	}
	return c.post(ctx, content, mebibyteDigest)
}

func (c httpClient) download(ctx context.Context) error {
	body, err := c.send(ctx, "GET", "/blocks/16", nil)
	if err != nil {
		return err
	}
	found, err := digest(body)
	if err != nil {
		return err
	}
	return expect(found, mebibyteDigest)
}

func (c httpClient) events(ctx context.Context) (step, error) {
	body, err := c.send(ctx, "GET", "/events", nil)
	lines := bufio.NewReader(body)
	return func(number int) error {
		wanted := fmt.Sprintf("data: %d\n\n", number)
		event := make([]byte, len(wanted))
		if _, err := io.ReadFull(lines, event); err != nil {
			return err
		}
		return expect(string(event), wanted)
	}, err
}

func (c httpClient) stallDownload(ctx context.Context) error {
	_, err := c.send(ctx, "GET", "/blocks/1000000", nil)
	return err
}

func (c httpClient) stallUpload(ctx context.Context) error {
	parts := make([]io.Reader, 64)
	for i := range parts {
		parts[i] = bytes.NewReader(mebibyte)
	}
	// Expected to fail with a timeout.
	c.send(ctx, "POST", "/stall", io.MultiReader(parts...))
	return nil
}

// partial sends the beginning of a request and nothing more.
func partial(address, text string) func(context.Context) error {
	return func(ctx context.Context) error {
		connection, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { connection.Close() })
		_, err = io.WriteString(connection, text)
		return err
	}
}

func webSocket(base string, config *tls.Config) func(context.Context) (step, error) {
	return func(ctx context.Context) (step, error) {
		options := must(websocket.NewConfig(base+"/websocket", "http://localhost"))
		options.TlsConfig = config
		socket, err := options.DialContext(ctx)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { socket.Close() })
		return func(number int) error {
			var reply string
			if err := websocket.Message.Send(socket, strconv.Itoa(number)); err != nil {
				return err
			}
			if err := websocket.Message.Receive(socket, &reply); err != nil {
				return err
			}
			return expect(reply, strconv.Itoa(number))
		}, nil
	}
}
