package postgres_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/authority/store/storetest"
	"github.com/forgeyard/concurrency/shared/scope"
)

// wire carries connections to Postgres. Forget drops what the open connections send from
// then on and closes none of them, like a firewall that has lost its state.
type wire struct {
	target string
	age    atomic.Int64
}

func (w *wire) Forget() { w.age.Add(1) }

func (w *wire) carry(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("tcp", w.target)
	if err != nil {
		return
	}
	defer server.Close()
	born := w.age.Load()
	copyWhileKnown := func(to io.Writer, from io.Reader) {
		buffer := make([]byte, 32<<10)
		for {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			if w.age.Load() == born {
				_, _ = to.Write(buffer[:n])
			}
		}
	}
	go copyWhileKnown(client, server)
	copyWhileKnown(server, client)
}

// behindWire opens a store over a wire to a fresh database. Heartbeats have one of its connections.
func behindWire(t *testing.T, maxConns int) (*postgres.Store, *wire) {
	t.Helper()
	url := newMigratedDatabase(t)
	cfg, err := pgx.ParseConfig(url)
	require.NoError(t, err)
	w := &wire{target: fmt.Sprintf("127.0.0.1:%d", cfg.Port)}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go w.carry(c)
		}
	}()
	s, err := postgres.Open(t.Context(), postgres.Config{
		URL:      strings.Replace(url, w.target, ln.Addr().String(), 1),
		MaxConns: maxConns,
		MaxTTL:   storetest.MaxTTL,
		MaxPause: time.Minute,
	})
	require.NoError(t, err)
	return s, w
}

// occupyPool begins a transaction on three connections of the pool, and returns when
// all of them are inside. Each goes on when inside is closed, and reports its error.
func occupyPool(t *testing.T, s *postgres.Store, inside <-chan struct{}) <-chan error {
	t.Helper()
	entered, ended := make(chan struct{}), make(chan error, 3)
	for i := range cap(ended) {
		sc, err := scope.Parse(fmt.Sprintf("acme/environment:e%d", i))
		require.NoError(t, err)
		go func() {
			ended <- s.Transact(context.Background(), store.Batch{Scopes: []scope.Scope{sc}}, func(store.Loaded) (store.Changes, error) {
				entered <- struct{}{}
				<-inside
				return store.Changes{}, nil
			})
		}()
	}
	for range cap(ended) {
		<-entered
	}
	return ended
}

// Each connection is dead, idle or in a transaction, and none is closed. A heartbeat is
// retried on a new one, and whatever waits on the others ends.
func TestFC20_AHeartbeatSurvivesConnectionsThatDiedSilently(t *testing.T) {
	t.Parallel()
	s, w := behindWire(t, 4)
	defer s.Close()
	beats := openSessions(t, s, 3)
	inside := make(chan struct{})
	ended := occupyPool(t, s, inside)
	_, err := s.Heartbeat(t.Context(), beats, false)
	require.NoError(t, err, "heartbeats wait for no transaction")
	w.Forget()
	close(inside)

	for range 2 { // a short pause of the machine uses up the timeout of one
		var got store.Beats
		if got, err = s.Heartbeat(t.Context(), beats, false); err == nil {
			require.Len(t, got.Pulses, len(beats))
			break
		}
	}
	require.NoError(t, err)
	for range cap(ended) {
		require.ErrorIs(t, <-ended, store.ErrOutcomeUnknown)
	}
	_, err = s.Heartbeat(t.Context(), beats, false)
	require.NoError(t, err)
}

// Nobody sends a heartbeat here, so nothing else finds out.
func TestFC20_ATransactionSurvivesConnectionsThatDiedSilently(t *testing.T) {
	t.Parallel()
	s, w := behindWire(t, 5)
	defer s.Close()
	inside := make(chan struct{})
	ended := occupyPool(t, s, inside)
	close(inside)
	for range cap(ended) {
		require.NoError(t, <-ended)
	}
	w.Forget()
	sc, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	_, err = raiseEpoch(t.Context(), s, sc)
	require.NoError(t, err)
}

// A read without a limit of its own does not keep a store from closing.
func TestAStoreClosesOverConnectionsThatDiedSilently(t *testing.T) {
	t.Parallel()
	s, w := behindWire(t, 4)
	inside := make(chan struct{})
	ended := occupyPool(t, s, inside)
	w.Forget()
	close(inside)
	read := make(chan error, 1)
	go func() {
		_, err := s.Sessions(context.Background())
		read <- err
	}()
	closed := make(chan error, 1)
	go func() { closed <- s.Close() }()
	select {
	case err := <-closed:
		require.NoError(t, err)
	case <-time.After(time.Minute):
		t.Fatal("the store does not close")
	}
	for range cap(ended) {
		require.Error(t, <-ended)
	}
	<-read
}
