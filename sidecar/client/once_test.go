package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// A release is published by one of those who ask for it, and the others get its address.
func ExampleClient_Once() {
	e := &example{}
	defer e.close()
	sidecar := sidecartest.Start(e, sidecartest.Options{})

	c, err := client.Dial(sidecar.Socket) // usually /run/forgeyard-sidecar/local.sock
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	key := idempotency.Name{Tenant: "acme", Operation: "release.publish", Subject: "shop", Key: "v1.4"}
	request := idempotency.Request{Type: "application/json", Body: []byte(`{"image":"shop@sha256:4f2a"}`)}
	for range 2 {
		ref, err := c.Once(context.Background(), key, request, func(context.Context) (string, error) {
			fmt.Println("publishing")
			return "registry/shop:1.4", nil
		})
		fmt.Println(ref, err)
	}
	// Output:
	// publishing
	// registry/shop:1.4 <nil>
	// registry/shop:1.4 <nil>
}

func release(key string) idempotency.Name {
	return idempotency.Name{Tenant: "acme", Operation: "release.publish", Subject: "shop", Key: key}
}

var request = idempotency.Request{Body: []byte("shop 1.4")}

// TestI7_WhatAFunctionReturnsIsTheOutcome, and no outcome is guessed.
func TestI7_WhatAFunctionReturnsIsTheOutcome(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	c := dial(t, s)
	var unknown *client.UnknownError
	var failed *client.FailedError
	broken := errors.New("connection reset\nby peer")
	for key, own := range map[string]struct {
		err   error
		again int // executions of two calls
		then  any // what the second caller gets
	}{
		"succeeded": {nil, 1, nil},
		"failed":    {&client.FailedError{Ref: "no such image"}, 1, &failed},
		"nothing":   {&client.NothingDoneError{Cause: broken}, 2, new(*client.NothingDoneError)},
		"unclear":   {broken, 1, &unknown},
	} {
		ran := 0
		once := func() error {
			_, err := c.Once(within(t), release(key), request, func(context.Context) (string, error) {
				ran++
				return "", own.err
			})
			return err
		}
		require.Equal(t, own.err, once(), key)
		second := once()
		require.Equal(t, own.again, ran, key)
		if own.then == nil {
			require.NoError(t, second)
			continue
		}
		require.ErrorAs(t, second, own.then, key)
	}
	require.Equal(t, "no such image", failed.Ref)
	require.Equal(t, "connection reset by peer", unknown.Why)
	require.Panics(t, func() {
		_, _ = c.Once(within(t), release("panic"), request, func(context.Context) (string, error) { panic("bug") })
	})
	require.Equal(t, idempotency.Unknown, s.Authority.KeyRecord(release("panic")).State)
}

func TestI7_WhoMayNotExecuteIsToldWhy(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	c := dial(t, s)
	never := func(context.Context) (string, error) {
		t.Error("executed twice")
		return "", nil
	}
	other := s.Authority.BeginKeyOnOtherNode(idempotency.Caller{Name: release("k"), Digest: request.Digest()})
	_, err := c.Once(within(t), release("k"), request, never)
	var running *client.RunningError
	require.ErrorAs(t, err, &running)
	require.Equal(t, []string{"node-b", other.Record.Attempt}, []string{running.Node, running.Attempt})
	_, err = c.Once(within(t), release("k"), idempotency.Request{Body: []byte("shop 1.5")}, never)
	var conflict *client.ConflictError
	require.ErrorAs(t, err, &conflict)
	_, err = c.Once(within(t), release(""), request, never)
	var refused *client.RefusedError
	require.ErrorAs(t, err, &refused)
	s = sidecartest.Start(t, sidecartest.Options{Patience: 10 * time.Millisecond}) // it waits that long for a connection
	s.Authority.SetSilent(true)
	_, err = dial(t, s).Once(within(t), release("k2"), request, never)
	require.ErrorIs(t, err, client.ErrUnreachable)
}

// TestAnOutcomeSurvivesARestartOfTheSidecar, and says so when it came too late.
func TestAnOutcomeSurvivesARestartOfTheSidecar(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	c := dial(t, s)
	ref, err := c.Once(within(t), release("k"), request, func(context.Context) (string, error) {
		s.Stop()
		s.Run()
		return "web-42", nil
	})
	require.NoError(t, err)
	require.Equal(t, "web-42", ref)
	require.Equal(t, "web-42", s.Authority.KeyRecord(release("k")).Ref)

	ref, err = c.Once(within(t), release("late"), request, func(context.Context) (string, error) {
		s.Authority.ExpireSession()
		return "web-43", nil
	})
	var unknown *client.UnknownError
	require.ErrorAs(t, err, &unknown)
	require.Equal(t, "web-43", ref)
	require.Equal(t, "web-43", s.Authority.KeyRecord(release("late")).Late.Ref)
}

// deaf is a connection on which, once deafened, nothing is heard until the test
// closes it.
type deaf struct {
	net.Conn
	deafened *atomic.Bool
	closed   chan struct{}
}

// Read implements net.Conn.
func (d deaf) Read(b []byte) (int, error) {
	n, err := d.Conn.Read(b)
	if d.deafened.Load() {
		<-d.closed
		return 0, io.EOF
	}
	return n, err
}

// TestAMissedAnswerIsTakenBack: else the key would be busy for as long as this process
// lives.
func TestAMissedAnswerIsTakenBack(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	var deafened atomic.Bool
	closed, first := make(chan struct{}), true
	c, err := client.DialFunc(func(ctx context.Context) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, "unix", s.Socket)
		if !first || err != nil {
			return conn, err
		}
		first = false
		return deaf{conn, &deafened, closed}, nil
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	_, err = c.InspectKey(within(t), release("k"), request.Digest())
	require.NoError(t, err)
	deafened.Store(true)
	do := func(context.Context) (string, error) { return "web-42", nil }
	missed := make(chan error, 1)
	go func() {
		_, err := c.Once(within(t), release("k"), request, do)
		missed <- err
	}()
	require.Eventually(t, func() bool { return s.CountAttempts() == 1 }, patience, time.Millisecond)
	close(closed)
	require.ErrorIs(t, <-missed, client.ErrUnreachable)
	require.Eventually(t, func() bool {
		ref, err := c.Once(within(t), release("k"), request, do)
		return err == nil && ref == "web-42"
	}, patience, 10*time.Millisecond)
}
