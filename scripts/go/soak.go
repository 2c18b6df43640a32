package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"log"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// A workload is a group of clients that each repeat one operation.
type workload struct {
	name    string
	clients int
	// The mean pause between the operations of a client.
	interval time.Duration
	// ctx ends when the operation should finish cleanly; a long stream lasts until then.
	run func(ctx context.Context) error
}

func soak(duration time.Duration, address, tlsAddress string, config *tls.Config) {
	ctx, cancel := context.WithTimeout(context.Background(), duration)
	defer cancel()
	var group sync.WaitGroup
	for _, w := range workloads(address, tlsAddress, config) {
		group.Go(func() { w.repeat(ctx).print() })
	}
	group.Wait()
}

func (w workload) repeat(ctx context.Context) result {
	var group sync.WaitGroup
	var completed, failed atomic.Int64
	for range w.clients {
		group.Go(func() {
			for pause(ctx, rand.N(2*w.interval)) {
				if err := w.run(ctx); err != nil {
					failed.Add(1)
					log.Printf("%s: %v", w.name, err)
				} else {
					completed.Add(1)
				}
			}
		})
	}
	group.Wait()
	detail := fmt.Sprintf("%d completed, %d failed", completed.Load(), failed.Load())
	return result{w.name, failed.Load() == 0 && completed.Load() > 0, detail}
}

// pause sleeps, and reports whether ctx is still active.
func pause(ctx context.Context, duration time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(duration):
		return true
	}
}

// bounded runs a short operation to its end, even if the soak ends meanwhile.
func bounded(run func(context.Context) error) func(context.Context) error {
	return func(context.Context) error {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		return run(ctx)
	}
}

// stalled runs a misbehaving peer for stallTime. The gateway may end it in any way.
func stalled(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, stallTime)
		defer cancel()
		if err := run(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		<-ctx.Done()
		return nil
	}
}

// A step exchanges one message on a long stream.
type step func(number int) error

// streaming opens a stream and steps through it for 10 s, 2 min or the rest of the soak. The context given to open is
// canceled when a step takes too long.
func streaming(interval time.Duration, open func(context.Context) (step, error)) func(context.Context) error {
	return func(soak context.Context) error {
		lifetimes := []time.Duration{10 * time.Second, 2 * time.Minute}
		lifetime := lifetimes[rand.N(len(lifetimes))]
		if rand.N(20) == 0 {
			lifetime = 24 * time.Hour
		}
		soak, end := context.WithTimeout(soak, lifetime)
		defer end()
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		watchdog := time.AfterFunc(patience, cancel)
		defer watchdog.Stop()
		next, err := open(ctx)
		for number, isActive := 0, true; err == nil && isActive; number++ {
			isActive = pause(soak, interval)
			watchdog.Reset(interval + patience)
			err = next(number)
		}
		return err
	}
}
