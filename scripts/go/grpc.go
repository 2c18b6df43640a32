package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"path"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const (
	service         = "/weir.Probe/"
	messageBytesMax = 16 << 20
	failureMessage  = "nicht möglich: 100 %"
)

// rawCodec sends messages as plain bytes, so no code has to be generated.
type rawCodec struct{}

func (rawCodec) Name() string { return "raw" }

func (rawCodec) Marshal(message any) ([]byte, error) { return message.([]byte), nil }

func (rawCodec) Unmarshal(data []byte, message any) error {
	*message.(*[]byte) = bytes.Clone(data)
	return nil
}

func serveGRPC(address string) {
	server := grpc.NewServer(
		grpc.ForceServerCodec(rawCodec{}), grpc.MaxRecvMsgSize(messageBytesMax), grpc.UnknownServiceHandler(handle),
	)
	log.Fatal(server.Serve(must(net.Listen("tcp", address))))
}

func handle(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	var message []byte
	switch path.Base(method) {
	case "Echo":
		for stream.RecvMsg(&message) == nil && stream.SendMsg(message) == nil {
		}
		return nil
	case "Count":
		count := 0
		for stream.RecvMsg(&message) == nil {
			count++
		}
		return stream.SendMsg([]byte(strconv.Itoa(count)))
	case "Download":
		var count, size int
		err := stream.RecvMsg(&message)
		fmt.Sscan(string(message), &count, &size)
		for ; err == nil && count > 0; count-- {
			err = stream.SendMsg(block[:size])
		}
		return err
	case "Stall":
		pause(stream.Context(), stallTime)
		// At the deadline, this status can reach the client first. OK without a message would be an internal error.
		return status.FromContextError(stream.Context().Err()).Err()
	default:
		stream.SetTrailer(metadata.Pairs("x-reason-bin", "\x00\xff"))
		return status.Error(codes.FailedPrecondition, failureMessage)
	}
}

// A channel is one grpc-go connection with default flow control, and without retries that would hide a failure.
type channel struct{ *grpc.ClientConn }

func dial(address string, config *tls.Config) channel {
	security := insecure.NewCredentials()
	if config != nil {
		security = credentials.NewTLS(config)
	}
	return channel{must(grpc.NewClient(
		"passthrough:///"+address, grpc.WithTransportCredentials(security), grpc.WithDisableRetry(), grpc.WithNoProxy(),
		grpc.WithDefaultCallOptions(grpc.ForceCodec(rawCodec{}), grpc.MaxCallRecvMsgSize(messageBytesMax)),
	))}
}

func (c channel) open(ctx context.Context, method string) (grpc.ClientStream, error) {
	return c.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, service+method)
}

func (c channel) unary(ctx context.Context, message []byte) error {
	var reply []byte
	if err := c.Invoke(ctx, service+"Echo", message, &reply); err != nil {
		return err
	}
	return expect(string(reply), string(message))
}

// download starts a server stream of count messages with size bytes each.
func (c channel) download(ctx context.Context, count, size int) (grpc.ClientStream, error) {
	stream, err := c.open(ctx, "Download")
	if err != nil {
		return nil, err
	}
	return stream, stream.SendMsg(fmt.Append(nil, count, size))
}

// cancelStream opens a stream, waits for its first reply and cancels it.
func (c channel) cancelStream(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.open(ctx, "Echo")
	if err != nil {
		return err
	}
	return roundTrip(stream, "first")
}

// stallUpload sends to a server that does not read, until the stream ends.
func (c channel) stallUpload(ctx context.Context) error {
	stream, err := c.open(ctx, "Stall")
	for err == nil {
		err = stream.SendMsg(block)
	}
	return nil
}

func roundTrip(stream grpc.ClientStream, message string) error {
	// After a failed send, the receive returns the stream's status.
	stream.SendMsg([]byte(message))
	return receive(stream, message)
}

func receive(stream grpc.ClientStream, wanted string) error {
	var reply []byte
	if err := stream.RecvMsg(&reply); err != nil {
		return err
	}
	return expect(string(reply), wanted)
}

// finish half-closes a stream and expects the OK status.
func finish(stream grpc.ClientStream) error {
	stream.CloseSend()
	if err := stream.RecvMsg(new([]byte)); err != io.EOF {
		return fmt.Errorf("expected the end of the stream, got %v", err)
	}
	return nil
}

func expect[T comparable](found, wanted T) error {
	if found != wanted {
		return fmt.Errorf("got %.80q, expected %.80q", fmt.Sprint(found), fmt.Sprint(wanted))
	}
	return nil
}
