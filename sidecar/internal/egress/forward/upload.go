package forward

import (
	"context"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/socketcopy"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
)

// This file shows a release what a caller has sent, and fails its job if the sidecar drops any of that.

// trackArrival lets a release wait for a connection that a listener has just accepted.
func (f *Forwarder) trackArrival(c socketConn, w destination) *egress.Transfer {
	measure := func() delivery.Progress { return egress.MeasureArrival(c) }
	return f.cfg.Deliveries.Track(w.hold.Key, egress.Accepted, "", delivery.SourceFunc(measure))
}

// trackUpload takes over from the arrival of a connection. The upload reads the returned end.
func (f *Forwarder) trackUpload(caller socketConn, w destination) (*egress.Upload, *socketcopy.End) {
	defer w.endArrival()
	end := socketcopy.NewEnd(caller, countBuffered(caller))
	sender := delivery.Sender{Reader: end, Socket: caller, Buffered: countBuffered(caller)}
	return f.cfg.Deliveries.TrackUpload(f.newCall(w), w.provider.Name, sender, caller.LocalAddr(), caller.RemoteAddr()), end
}

// endArrival says that a release finds the connection in a later stage, or that it is refused.
func (w destination) endArrival() {
	switch {
	case w.arrival != nil:
		w.arrival.End()
	case w.job != nil:
		w.job.run.endArrival()
	}
}

func (c *connection) loadUpload() *egress.Upload {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.upload
}

// hasDropped reports whether the sidecar has cut the stream of the caller.
func (c *connection) hasDropped() bool {
	upload := c.loadUpload()
	return upload != nil && upload.Meter.HasDropped()
}

// endUpload must precede the end of the effect, for which a release waits.
func (c *connection) endUpload() {
	cause := undelivered.Cut
	switch {
	case c.stopped.Load():
		cause = undelivered.SidecarEnded
	case c.wasHungUp.Load():
		cause = undelivered.StillSending
	}
	if upload := c.loadUpload(); upload != nil {
		upload.End(cause)
	}
}

// countBuffered returns the bytes that were read together with a CONNECT request.
func countBuffered(caller socketConn) int {
	if c, ok := caller.(bufferedConn); ok {
		return c.read.Buffered()
	}
	return 0
}

// meteredConn is the caller's side of a connection.
type meteredConn struct {
	socketConn
	meter *delivery.Meter
}

func (c meteredConn) Read(b []byte) (int, error) { return c.meter.Read(b) }

func (c meteredConn) Write(b []byte) (int, error) {
	c.meter.NoteResponse()
	return c.socketConn.Write(b)
}

// failIfSent fails the job of a caller that the sidecar refuses, if it has sent data. Such a caller need not notice
// the reset. A hold that is no longer held is left alone: its release has begun before, or fails anyway.
func (f *Forwarder) failIfSent(caller socketConn, w destination, cause undelivered.Cause) {
	if _, isHeld := f.heldTerm(w.callerKey()); isHeld && f.hasSentData(caller, w) {
		f.cfg.Deliveries.FailJob(f.newCall(w), undelivered.Failure{Provider: w.provider.Name, Cause: cause})
	}
}

// hasSentData gives a caller that has just connected a moment for its first bytes, or they could cross the reset.
func (f *Forwarder) hasSentData(caller socketConn, w destination) bool {
	if !w.isConnect { // else it waits for the response, or has sent its data with the request
		ctx, cancel := context.WithTimeout(f.ending, delivery.IdleTime)
		defer cancel()
		awaitReadable(ctx, caller)
	}
	return countBuffered(caller) > 0 || delivery.CountUnread(caller) > 0
}

// failIfUserUnknown follows a failed checkCallerUser. Another user is no part of the job.
func (f *Forwarder) failIfUserUnknown(caller socketConn, w destination) {
	isHTTP := w.provider.Take != nil
	if egress.IsCallerUnknown(caller) && !(isHTTP && egress.HasWaitedForResponse(caller)) {
		f.failIfSent(caller, w, undelivered.UnknownCaller)
	}
}

// failIfRefused is failIfSent for a caller whose user is known. One that has not been accepted has sent nothing. A
// dial that the provider or the network has failed would have failed directly too.
func (f *Forwarder) failIfRefused(from caller, w destination, why *gate.Refusal) {
	caller := from.connectedSocket()
	if caller != nil && why.Code != gate.CodeProviderUnreachable {
		f.failIfSent(caller, w, undelivered.Refused)
	}
}
