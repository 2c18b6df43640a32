package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// patience bounds every wait for a reply. It is not a latency target.
const patience = time.Minute

// check runs the heaviest legitimate gRPC patterns. A quiet stream on the same connection must survive each of them.
func check(address string, config *tls.Config) {
	for _, c := range []struct {
		name string
		run  func(context.Context, channel) error
	}{
		{"a 12 MiB message", largeMessage},
		{"status, message and binary trailers", failedCall},
		{"a deadline", deadline},
		{"8 server streams of 5,000 small messages", concurrently(8, 1, smallDownloads)},
		{"8 client streams of 5,000 small messages", concurrently(8, 1, smallUploads)},
		{"2,000 round trips on a stream, with bandwidth probes", pingPong},
		{"1,200 calls from 300 goroutines", concurrently(300, 4, smallCall)},
		{"1,000 canceled streams", concurrently(10, 100, func(ctx context.Context, c channel) error { return c.cancelStream(ctx) })},
		{"calls beside stalled uploads and downloads", besideStalls},
	} {
		outcome := result{Name: c.name, Passed: true}
		if err := withBystander(dial(address, config), c.run); err != nil {
			outcome.Passed, outcome.Detail = false, fmt.Sprintf("%.300s", err)
		}
		outcome.print()
	}
}

func withBystander(c channel, run func(context.Context, channel) error) error {
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	bystander, err := c.open(ctx, "Echo")
	if err != nil {
		return err
	}
	return errors.Join(roundTrip(bystander, "before"), run(ctx, c), roundTrip(bystander, "after"), finish(bystander))
}

func concurrently(goroutines, repeats int, run func(context.Context, channel) error) func(context.Context, channel) error {
	return func(ctx context.Context, c channel) error {
		var group sync.WaitGroup
		errs := make([]error, goroutines)
		for i := range errs {
			group.Go(func() {
				for n := 0; n < repeats && errs[i] == nil; n++ {
					errs[i] = run(ctx, c)
				}
			})
		}
		group.Wait()
		return errors.Join(errs...)
	}
}

func smallCall(ctx context.Context, c channel) error { return c.unary(ctx, block[:100]) }

func largeMessage(ctx context.Context, c channel) error {
	return c.unary(ctx, bytes.Repeat(block, 192))
}

func failedCall(ctx context.Context, c channel) error {
	var trailer metadata.MD
	failure := status.Convert(c.Invoke(ctx, service+"Fail", []byte{}, new([]byte), grpc.Trailer(&trailer)))
	return errors.Join(
		expect(failure.Code(), codes.FailedPrecondition),
		expect(failure.Message(), failureMessage),
		expect(fmt.Sprint(trailer.Get("x-reason-bin")), "[\x00\xff]"),
	)
}

func deadline(ctx context.Context, c channel) error {
	ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	return expect(status.Code(c.Invoke(ctx, service+"Stall", []byte{}, new([]byte))), codes.DeadlineExceeded)
}

func smallDownloads(ctx context.Context, c channel) error {
	const count, size = 5000, 10
	stream, err := c.download(ctx, count, size)
	for n := 0; n < count && err == nil; n++ {
		err = receive(stream, string(block[:size]))
	}
	if err != nil {
		return err
	}
	return finish(stream)
}

func smallUploads(ctx context.Context, c channel) error {
	const count = 5000
	stream, err := c.open(ctx, "Count")
	if err != nil {
		return err
	}
	for n := 0; n < count && stream.SendMsg(block[:10]) == nil; n++ {
	}
	stream.CloseSend()
	return receive(stream, strconv.Itoa(count))
}

func pingPong(ctx context.Context, c channel) error {
	stream, err := c.open(ctx, "Echo")
	for n := 0; n < 2000 && err == nil; n++ {
		err = roundTrip(stream, strconv.Itoa(n))
	}
	return err
}

func besideStalls(ctx context.Context, c channel) error {
	for range 4 {
		go c.stallUpload(ctx)
		if _, err := c.download(ctx, 1<<20, len(block)); err != nil {
			return err
		}
	}
	return concurrently(4, 50, func(ctx context.Context, c channel) error { return c.unary(ctx, block) })(ctx, c)
}
