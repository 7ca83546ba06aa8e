package forward

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// judgeConnection takes the error with which the connection has ended.
func (c *connection) judgeConnection(err error) egress.Verdict {
	state, reason := c.classifyOutcome(err)
	if c.written == 0 {
		return egress.Verdict{State: state, Reason: reason, HasNoOpenWrite: state == effect.Succeeded, WasRead: true}
	}
	v := c.decideVerdict(state, reason, c.wasCutBySidecar(err))
	hasAwaitedWrite := v.Cause == effect.CauseConnectionWrite && !c.hasGivenUpWrite.Load()
	v.HasCutWrite = hasAwaitedWrite && c.isEndedByLease(err)
	return v
}

// judgeSoFar returns the verdict for a released lease, while the connection goes on under another one. What is
// still in use belongs to another part of the job, unless it is an ssh session that began under this lease.
func (c *connection) judgeSoFar(released gate.Permit) egress.Verdict {
	state, reason := c.classifySoFar(released)
	isInUse := state == effect.Succeeded && !delivery.HasPeerClosed(c.loadCaller())
	if state == effect.Failed || isInUse {
		return egress.Verdict{State: state, Reason: reason, Cause: c.findUnknownCause()}
	}
	return c.decideVerdict(state, reason, false)
}

// decideVerdict takes the outcome that the end of the connection suggests. What the sidecar can read comes first.
func (c *connection) decideVerdict(state effect.State, reason string, wasCut bool) egress.Verdict {
	hasOnlyReadsLeft, unansweredWrite := c.observer.judgeHTTP()
	if hasOnlyReadsLeft {
		v := egress.Verdict{State: effect.Succeeded, HasNoOpenWrite: true, WasRead: true, HadOnlyReads: c.observer.hadOnlyReads()}
		if c.hasDropped() { // nothing of the dropped bytes can take effect
			v.State, v.Reason = effect.Failed, droppedReason
		}
		return v
	}
	v := egress.Verdict{State: state, Reason: reason, Cause: c.findUnknownCause(), WasRead: c.observer.hasAllResponses()}
	v.WasStalled = c.wasSSHStalled.Load()
	switch {
	case unansweredWrite == "":
		v.IsJudgedByJob = state == effect.Unknown && !wasCut
	case state != effect.Unknown:
		v.State, v.Reason = effect.Unknown, "a request with the method "+unansweredWrite+" got no response"
	}
	return v
}

// findUnknownCause is also for a connection that has succeeded, because a cancel can still make that unknown.
func (c *connection) findUnknownCause() effect.UnknownCause {
	switch {
	case c.stopped.Load() && !c.hasGivenUpWrite.Load():
		return effect.CauseConnectionCut
	case c.observer.lacksResponseToWrite():
		return effect.CauseConnectionWrite
	}
	return ""
}

func (c *connection) wasCutBySidecar(err error) bool {
	wasInterrupted := c.interrupted.Load() || c.hasDropped()
	return c.isEndedByLease(err) || c.stopped.Load() || wasInterrupted
}

func (c *connection) isEndedByLease(err error) bool {
	_, wasRefused := errors.AsType[*gate.Refusal](err)
	return wasRefused || c.guard.WasCut()
}

// isInOutage is false if only an alarm of the witness holds the data back. That usually ends after a round trip.
func (c *connection) isInOutage() bool {
	return slices.ContainsFunc(c.permit.Leases(), func(lease gate.Permit) bool {
		t := lease.Term() // before the time, so that a confirmation in between does not hide the outage
		return t.IsInOutage(c.f.cfg.Clock.Boot())
	})
}

// markIfStalled follows data of an ssh server. An alarm of the witness stalls the session only if it grows into an
// outage.
func (c *connection) markIfStalled() {
	if c.isInOutage() {
		c.wasSSHStalled.Store(true)
		return
	}
	t := c.permit.Term()
	if !t.MayBePaused || t.UncertainAt == c.stallCheckAt {
		return
	}
	c.stallCheckAt = t.UncertainAt
	untilOutage := t.UncertainAt.Sub(c.f.cfg.Clock.Boot())
	stop := clock.Repeat(c.f.cfg.Clock, untilOutage, func() time.Duration {
		if c.isInOutage() {
			c.wasSSHStalled.Store(true)
		}
		return 0
	})
	context.AfterFunc(c.ctx, stop)
}

// noteHalfEnded takes the end of the caller's or the provider's half. It reports whether that side is the first to
// give up an HTTP write. The journal needs that at once, because a crash would make the write look cut.
func (c *connection) noteHalfEnded() (givesUpWrite bool) {
	wasCut := c.ctx.Err() != nil || c.stopped.Load()
	if wasCut || !c.observer.lacksResponseToWrite() {
		return false
	}
	return !c.hasGivenUpWrite.Swap(true)
}

// providerMarker is the provider's side of a connection. It records a write that the provider drops, and an ssh
// session that an outage stalls.
type providerMarker struct {
	socketConn
	link *connection
}

func (p providerMarker) Read(b []byte) (int, error) {
	n, err := p.socketConn.Read(b)
	c := p.link
	if n > 0 && c.observer.hasSSHSession() {
		c.markIfStalled()
	}
	if err != nil && c.isAttached.Load() { // the output has ended, and the rest of the input may never be read
		c.upload.Meter.NoteReceiverGone()
	}
	if err != nil && c.noteHalfEnded() {
		c.life.Mark(egress.Verdict{Cause: effect.CauseConnectionWrite})
		c.life.AppendOutcome()
	}
	return n, err
}

// readMarker is the caller's side of a connection. It keeps the journal's mark of a connection that only reads, so
// that such a one blocks nothing even after a crash. It also records a write that the caller leaves.
type readMarker struct {
	socketConn
	link     *connection
	isMarked bool
}

// Read holds a write back until the mark is removed on disk. If that fails, it ends the connection.
func (r *readMarker) Read(b []byte) (int, error) {
	n, err := r.socketConn.Read(b)
	c := r.link
	if err != nil && c.noteHalfEnded() {
		c.life.MarkWriteLeft()
		c.life.AppendOutcome()
	}
	if n == 0 {
		return 0, err
	}
	isReading := c.observer.noteHTTPRequests(b[:n])
	switch {
	case isReading && !r.isMarked:
		c.life.Mark(egress.Verdict{HasNoOpenWrite: true, HadOnlyReads: c.observer.hadOnlyReads()})
		c.life.AppendOutcome()
	case !isReading && r.isMarked:
		if err := c.life.MarkComplete(); err != nil {
			c.interrupted.Store(true)
			c.cutBySidecar()
			return 0, err
		}
	}
	r.isMarked = isReading
	return n, err
}

// classifyOutcome takes the error with which the connection has ended. A cancel of the job is judged
// later, at the release.
func (c *connection) classifyOutcome(err error) (effect.State, string) {
	var refused *gate.Refusal
	end, isEndedByJob := c.findProviderEnd(err)
	isEndedByProvider := errors.Is(err, egress.ErrClosedWithoutResponse) || egress.IsPeerClosed(err)
	switch {
	case c.written == 0 && err == nil:
		return effect.Succeeded, ""
	case c.written == 0 && errors.As(err, &refused):
		return effect.Failed, "not-sent: " + string(refused.Code)
	case c.written == 0:
		return effect.Failed, "not-sent: " + egress.Cause(err)
	case c.stopped.Load():
		return effect.Unknown, "it was open when the sidecar stopped; the work behind it may go on"
	case c.hasDropped():
		return effect.Unknown, droppedReason
	case c.isAttached.Load() && (isEndedByJob || isEndedByProvider): // input needs no response, and the process has its own effect
		return effect.Succeeded, ""
	case c.releasedSSH.Load():
		return effect.Unknown, sshOpenReason
	case c.observer.isSSHEndedByProvider() && (err == nil || isEndedByProvider):
		return effect.Unknown, sshEndedReason
	case errors.Is(err, egress.ErrClosedWithoutResponse) && c.observer.isOneWay():
		return effect.Succeeded, ""
	case errors.Is(err, egress.ErrClosedWithoutResponse) || c.observer.isDropped():
		return effect.Unknown, "the provider ended it without a response"
	case isEndedByJob && c.observer.hasGivenUp(end):
		return effect.Unknown, givenUpReason
	case isEndedByJob || err == nil:
		return effect.Succeeded, ""
	}
	return effect.Unknown, "did not end cleanly: " + egress.Cause(err)
}

const (
	droppedReason  = "the sidecar cut it before the provider had all of it"
	givenUpReason  = "the job closed it without a response to its last request"
	sshOpenReason  = "the ssh session was still open at the release; its command may go on"
	sshEndedReason = "the server or the network ended the ssh session; its command may go on"
)

// classifySoFar is classifyOutcome for a connection that has not ended.
func (c *connection) classifySoFar(released gate.Permit) (effect.State, string) {
	caller := c.loadCaller()
	switch {
	case caller == nil:
		return effect.Failed, "not-sent: released"
	case c.isAttached.Load():
		return effect.Succeeded, ""
	case c.observer.isSSHEndedByProvider():
		return effect.Unknown, sshEndedReason
	case c.hasOpenSSHOf(released):
		return effect.Unknown, sshOpenReason
	case c.observer.isEndedByJob() && c.observer.hasGivenUp(providerStillOpen):
		return effect.Unknown, givenUpReason
	case delivery.HasPeerClosed(caller) && !c.isDelivered():
		return effect.Unknown, "the provider had not read all of it at the release"
	}
	return effect.Succeeded, ""
}

// findProviderEnd returns false if the job has not ended the connection by itself, or the hold has cut it.
func (c *connection) findProviderEnd(err error) (_ providerEnd, isEndedByJob bool) {
	switch {
	case !c.observer.isEndedByJob():
		return 0, false
	case err == nil:
		return providerClosed, true
	case egress.IsPeerClosed(err):
		return providerReset, true
	}
	return providerStillOpen, c.lingered.Load()
}
