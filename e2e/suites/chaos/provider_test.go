package chaos_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/e2e/history"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/shared/guard"
)

// upstream is one provider with a guarded half, below /guarded, and one that
// takes whatever comes. What is sent to /late is on its way for longer.
type upstream struct {
	guard   *guard.Guard
	history *history.History
}

// An upload comes in pieces, for most of a ttl.
const (
	uploadSize  = 192 << 10
	uploadPiece = 8 << 10
	uploadPause = 100 * time.Millisecond
)

// late is how long a byte to /late is on its way. A sidecar has the rest of the margin and the lock
// delay to stop: the least that its settings must leave it, without the part for clocks.
const late = margin + lockDelay - 500*time.Millisecond

// inPieces keeps what a sidecar has written out of the provider's memory until it is read: only
// bytes that have come count.
func inPieces(ctx context.Context, c net.Conn) context.Context {
	_ = c.(*net.TCPConn).SetReadBuffer(uploadPiece) // a closed connection needs none
	return provider.ConnContext(ctx, c)
}

// readBody reads a body; a large one takes its time.
func (u *upstream) readBody(r *http.Request) error {
	for {
		n, err := io.CopyN(io.Discard, r.Body, uploadPiece)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if n == uploadPiece {
			sleep(r.Context(), uploadPause)
		}
	}
}

// ServeHTTP implements http.Handler.
func (u *upstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	now := func() time.Duration { return u.history.At(time.Now()) }
	seen := history.Write{Guarded: strings.HasPrefix(r.URL.Path, "/guarded/"), Arrived: now()}
	keys, mark, err := guard.FromHeader(r.Header)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	seen.Scope = r.Header.Get(guard.HeaderScope)
	seen.Token = uint64(mark.Epoch)
	seen.Lease = mark.Lease
	err = u.readBody(r)
	seen.LastByte = now()
	if at, err := provider.LastByte(r.Context()); err == nil {
		seen.LastByte = u.history.At(at)
	}
	if !seen.Guarded { // what comes is done, also before we look
		seen.Arrived = min(seen.Arrived, seen.LastByte)
	}
	if strings.HasPrefix(r.URL.Path, "/late/") { // exact, however late this process is itself
		seen.Arrived, seen.LastByte = seen.Arrived+late, seen.LastByte+late
		sleep(context.WithoutCancel(r.Context()), seen.LastByte-now())
	}
	if err != nil { // cut: what came has come
		seen.Finished, seen.Cut = now(), true
		u.history.Wrote(seen)
		http.Error(w, "the request broke off", http.StatusBadRequest)
		return
	}
	seen.Accepted = true
	if seen.Guarded {
		err = u.guard.DoAll(context.WithoutCancel(r.Context()), keys, mark, func() error { return nil }) // a caller that is gone changes nothing
		seen.Accepted = err == nil
	}
	seen.Finished = now()
	u.history.Wrote(seen)
	if !seen.Accepted {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}
