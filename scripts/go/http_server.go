package main

import (
	"fmt"
	"hash/crc32"
	"io"
	"log"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/net/websocket"
)

const (
	eventInterval = 5 * time.Second
	// Longer than the gateway's default timeouts, so that it has to end the stall.
	stallTime = 90 * time.Second
)

// block is the repeated content of all large bodies and messages.
var block = func() []byte {
	content := make([]byte, 64<<10)
	for i := range content {
		content[i] = byte(i % 251)
	}
	return content
}()

// digest reads a body and returns its length and checksum.
func digest(body io.Reader) (string, error) {
	sum := crc32.NewIEEE()
	length, err := io.Copy(sum, body)
	return fmt.Sprint(length, sum.Sum32()), err
}

func serveHTTP(address string) {
	http.HandleFunc("/blocks/{count}", func(w http.ResponseWriter, r *http.Request) {
		count, _ := strconv.Atoi(r.PathValue("count"))
		for range count {
			if _, err := w.Write(block); err != nil {
				return
			}
		}
	})
	http.HandleFunc("/digest", func(w http.ResponseWriter, r *http.Request) {
		if text, err := digest(r.Body); err == nil {
			io.WriteString(w, text)
		}
	})
	http.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for number := 0; r.Context().Err() == nil; number++ {
			fmt.Fprintf(w, "data: %d\n\n", number)
			w.(http.Flusher).Flush()
			pause(r.Context(), eventInterval)
		}
	})
	http.HandleFunc("/stall", func(_ http.ResponseWriter, r *http.Request) {
		pause(r.Context(), stallTime)
	})
	http.Handle("/websocket", websocket.Handler(func(socket *websocket.Conn) {
		var message string
		for websocket.Message.Receive(socket, &message) == nil && websocket.Message.Send(socket, message) == nil {
		}
	}))
	log.Fatal(http.ListenAndServe(address, nil))
}
