package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/host/sdnotify"
	"github.com/forgeyard/concurrency/sidecar/internal/drain"
)

const (
	// systemdDrainTimeout is how long a stop waits for a moment with nothing in flight, if systemd gives the time.
	systemdDrainTimeout = 10 * time.Minute
	// drainTimeout is the same elsewhere. Kubernetes kills a container after 30 s.
	drainTimeout = 25 * time.Second
	// timeAfterDrain is for the rest of the stop.
	timeAfterDrain = 30 * time.Second
)

// watchSecondSignal returns a channel that is closed at the second SIGTERM or SIGINT before ctx ends.
func watchSecondSignal(ctx context.Context) <-chan struct{} {
	signals, second := make(chan os.Signal, 2), make(chan struct{})
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	go func() {
		defer signal.Stop(signals)
		for range 2 {
			select {
			case <-signals:
			case <-ctx.Done():
				return
			}
		}
		close(second)
	}()
	return second
}

// withDrainLimit lets a stop wait for what is in flight, until the timeout or a second signal.
func withDrainLimit(ctx context.Context, environ []string, log *zap.Logger) context.Context {
	begin := func() time.Duration { return requestDrainTime(environ, log) }
	return drain.WithLimit(ctx, drain.Limit{Begin: begin, CutShort: watchSecondSignal(ctx)})
}

// requestDrainTime returns how long a stop may wait. It asks systemd for that time.
func requestDrainTime(environ []string, log *zap.Logger) time.Duration {
	const prefix = sdnotify.SocketVariable + "="
	if !slices.ContainsFunc(environ, func(v string) bool { return strings.HasPrefix(v, prefix) && v != prefix }) {
		return drainTimeout
	}
	err := sdnotify.Send(environ, fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", (systemdDrainTimeout+timeAfterDrain).Microseconds()))
	if err != nil {
		log.Warn("systemd was not asked for more time, so the stop waits less for what is in flight", zap.Error(err))
		return drainTimeout
	}
	return systemdDrainTimeout
}
