package forward

import (
	"context"
	"io"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
)

// forwardReadOnly carries a connection to a provider that jobs only read. It is no effect, and passes also
// while the hold is uncertain. It ends with the hold.
func (f *Forwarder) forwardReadOnly(from caller, w destination) {
	if _, refused := f.cfg.Gate.AdmitRead(w.hold.Key); refused != nil {
		f.recordAndReject(from, w, refused)
		return
	}
	ctx, cancel := context.WithCancel(f.ending)
	defer cancel()
	defer f.cfg.Gate.OnLoss(w.hold.Key, cancel)()
	up, err := w.dial(ctx, func(string, string, syscall.RawConn) error { return nil })
	if err != nil {
		from.reject(w, w.dialRefusal(err), err)
		return
	}
	defer up.Close()
	c, err := from.accept(ctx, w, up)
	if err != nil {
		from.reject(w, w.dialRefusal(err), err)
		return
	}
	defer c.Close()
	enableResetOnClose(c)
	enableResetOnClose(up) // the provider must not take a part for the whole
	upload := f.trackUpload(c, w)
	defer upload.End(undelivered.Cut)
	upload.Meter.SetReceiver(up)
	stopCutting := context.AfterFunc(ctx, func() {
		upload.Meter.NoteCut()
		if !upload.Meter.HasDropped() && upload.Meter.EndIfIdle() {
			disableResetOnClose(up)
		}
		up.Close()
		c.Close()
	})
	defer stopCutting()
	tracked, untrack := f.trackActivity(up, w, nil)
	defer untrack()
	copyBothWays(cleanCloseConn{meteredConn{c, upload.Meter}}, tracked, func() {
		upload.Meter.NoteReceiverGone() // the sidecar has not caused this end
		cancel()
	})
	if ctx.Err() == nil && egress.WaitDelivered(ctx, f.cfg.Clock, up, nil) == nil {
		disableResetOnClose(up)
	}
}

// copyBothWays returns when both halves have ended. It calls cut if either side breaks the connection.
func copyBothWays(caller, provider socketConn, cut func()) {
	received := make(chan struct{})
	go func() {
		defer close(received)
		if _, err := io.Copy(caller, provider); err != nil {
			cut()
			return
		}
		_ = caller.CloseWrite() // it may have disconnected
	}()
	_, _ = io.Copy(provider, struct{ io.Reader }{caller}) // the other direction notices a failure
	_ = provider.CloseWrite()
	<-received
}
