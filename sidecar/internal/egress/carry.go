package egress

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
)

// Duplex is a connection whose halves end by themselves.
type Duplex interface {
	io.ReadWriter
	CloseWrite() error
}

// Carry copies bytes in both directions while the hold of permit lasts, and blocks until both
// halves have ended. It returns nil if they ended in order, and ErrDeserted if the provider
// closed the connection without an answer to the last data. cut must end both sides and ctx at
// once. A caller that disconnects ends only its own half, because the outcome is decided by the
// provider's half (FC-64). A provider that hangs up in the middle of the caller's data may have
// answered before: that answer is passed on. written is the number of bytes that were sent to the provider.
func Carry(ctx context.Context, c clock.Clock, caller, provider Duplex, permit gate.Permit, cut func()) (written int64, err error) {
	answered := make(chan error, 1)
	heard := newAttentive(ctx, c, caller, provider)
	go func() {
		_, err := io.Copy(Heedless(caller), heard)
		if err != nil || heard.isBroken() {
			cut()
		}
		_ = caller.CloseWrite() // it may have disconnected
		answered <- err
	}()
	to := &permitted{to: heard, permit: permit}
	if _, err = io.Copy(to, untilGone{caller}); err == nil {
		err = to.end()
	}
	if err != nil && !heard.isBroken() {
		cut()
	}
	if err = telling(err, <-answered); err == nil && heard.deserted.Load() {
		err = ErrDeserted
	}
	return to.written, err
}

// telling is the error that says most: that a socket was closed here is what the
// other half's error led to.
func telling(errs ...error) error {
	for _, err := range errs {
		if err != nil && !errors.Is(err, net.ErrClosed) {
			return err
		}
	}
	return cmp.Or(errs...)
}

// closeTimeout is how long a provider may take to end its half after a release with the
// connection open.
const closeTimeout = 250 * time.Millisecond

// HangUp ends the caller's half of a connection. Data that the caller has sent is still
// delivered, and the provider has a moment to end its own half. ctx ends with the connection.
func HangUp(ctx context.Context, c clock.Clock, caller interface{ CloseRead() error }, cut func()) {
	_ = caller.CloseRead() // he may have closed it
	go func() {
		timer := c.NewTimer(closeTimeout)
		defer timer.Stop()
		select {
		case <-timer.C():
			cut()
		case <-ctx.Done():
		}
	}()
}

// permitted writes to a provider while the hold lasts.
type permitted struct {
	to      Duplex
	permit  gate.Permit
	written int64
}

// Write implements io.Writer.
func (p *permitted) Write(b []byte) (int, error) {
	if refused := p.permit.CheckRunning(); refused != nil {
		return 0, refused
	}
	n, err := p.to.Write(b)
	p.written += int64(n)
	return n, err
}

// end passes the end of the caller's half on: it may be what the provider waits
// for to begin.
func (p *permitted) end() error {
	if refused := p.permit.CheckRunning(); refused != nil {
		return refused
	}
	return p.to.CloseWrite()
}

// untilGone is a reader that reports every error as io.EOF.
type untilGone struct{ from io.Reader }

// Read implements io.Reader.
func (u untilGone) Read(b []byte) (int, error) {
	n, err := u.from.Read(b)
	if err != nil {
		err = io.EOF
	}
	return n, err
}

// Heedless returns a writer that discards all data after the first write error. Its Write
// never fails.
func Heedless(caller io.Writer) io.Writer { return &heedless{to: caller} }

type heedless struct {
	to   io.Writer
	gone bool
}

// Write implements io.Writer.
func (h *heedless) Write(b []byte) (int, error) {
	if !h.gone {
		_, err := h.to.Write(b)
		h.gone = err != nil
	}
	return len(b), nil
}
