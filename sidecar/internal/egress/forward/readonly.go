package forward

import (
	"context"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/socketcopy"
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
	if err := w.turn.Await(ctx); err != nil {
		from.reject(w, w.dialRefusal(err), err)
		return
	}
	up, err := f.dialAndEndTurn(ctx, from.connectedSocket(), w, func(string, string, syscall.RawConn) error { return nil })
	if err != nil {
		from.reject(w, w.dialRefusal(err), err)
		return
	}
	defer up.Close()
	enableResetOnClose(up) // the provider must not take a part for the whole
	c, err := from.accept(ctx, w, up)
	if err != nil {
		closeCleanlyIfRedialled(up, err)
		from.reject(w, w.dialRefusal(err), err)
		return
	}
	defer c.Close()
	enableResetOnClose(c)
	upload, caller := f.trackUpload(c, w)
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
	if !socketcopy.Copy(ctx, f.cfg.Clock, caller, socketcopy.NewEnd(tracked, 0), meteredConn{caller, upload.Meter}) {
		return
	}
	disableResetOnClose(c)
	if ctx.Err() == nil && egress.WaitDelivered(ctx, f.cfg.Clock, up, nil) == nil {
		disableResetOnClose(up)
	}
}
