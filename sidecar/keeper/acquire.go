package keeper

import (
	"cmp"
	"errors"
	mrand "math/rand/v2"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cache"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Pacing of attempts that came to nothing.
const (
	longestPace   = 500 * time.Millisecond // however far the server's hint lies ahead: a holder may release early
	shortestPace  = 100 * time.Millisecond
	answerTimeout = 5 * time.Second // for the authority to say anything at all
)

// id mints a ULID.
func (k *Keeper) id() string {
	return clock.ULID(k.cfg.Clock)
}

// command fills in what every command of a session carries.
func (k *Keeper) command(s session, c Command) Command {
	c.ID, c.Session, c.Nonce = k.id(), s.id, k.nonce
	return c
}

// startAcquire asks the authority once for what the operation does not hold
// already. The ids of the leases are chosen here, so that a grant is recognised
// in the set, whether it comes at once or after a long wait.
func (k *Keeper) startAcquire(r *request) {
	r.asked = slices.DeleteFunc(slices.Clone(r.holds), func(h *hold) bool { return k.kin(h) != nil })
	now := k.cfg.Clock.Boot()
	switch {
	case len(r.asked) == 0:
		k.whole(r)
		return
	case k.session.id == "": // not registered yet
		k.askAgain(r, now.Add(shortestPace))
		return
	case k.follows(r):
		return
	}
	r.id, r.missed, r.taken = k.id(), false, false
	ask := &AcquireCommand{Request: r.id, Holder: r.Holder, Purpose: r.Purpose, Manner: r.Manner}
	if r.Wait > 0 {
		ask.Wait = max(r.askedAt.Add(r.Wait).Sub(now), 0)
	}
	for _, h := range r.asked {
		h.leaseID = k.id()
		ask.Asks = append(ask.Asks, LeaseAsk{Ask: h.ask, Lease: h.leaseID})
	}
	s, id := k.session, r.id
	c := k.command(s, Command{Acquire: ask})
	go func() {
		a, err := k.link.Do(s.ctx, c)
		k.post(func() {
			if k.session.id == s.id && r.id == id { // else it was made again, and what this one granted was given back
				k.acquired(r, a, err)
			}
		})
	}()
}

// askAgain lets a request that came to nothing wait for its next attempt. What
// was granted of it goes back: nothing is held while waiting (I8).
func (k *Keeper) askAgain(r *request, at boottime.Instant) {
	for _, h := range r.asked {
		if l := h.m.Term; l.Lease != "" {
			k.unstore(h)
			k.giveBackOrphan(lease.Lease{ID: l.Lease, Scope: l.Scope, Epoch: l.Epoch, State: lease.Granted})
		}
		h.leaseID, h.missed, h.claimAcked, h.grantedAt, h.limited = "", false, false, lease.SetVersion{}, false
	}
	k.dequeue(r)
	r.retryAt = max(at, 1)
	k.stepAll(r, ownership.Event{Kind: ownership.EvUndecided, Now: k.cfg.Clock.Boot()})
}

func (k *Keeper) acquired(r *request, a lease.Answer, err error) {
	now := k.cfg.Clock.Boot()
	if err == nil && a.Code == lease.Acquired && a.Lease != nil {
		k.granted(r, a)
		return
	}
	if err == nil && a.Code == lease.Queued {
		k.enqueued(r, a)
		return
	}
	if !r.waits() {
		return
	}
	var malformed *MalformedError
	switch {
	case errors.As(err, &malformed):
		k.refuse(r, cmp.Or(malformed.Reason, ownership.Refused), malformed.Detail, nil)
	case err != nil || ofSession(a.Reason):
		k.askAgain(r, now.Add(shortestPace+mrand.N(longestPace))) // until the session is there again, or the wait is over
	case a.Code == lease.Busy && r.Wait > 0: // by an authority of a version without queues
		k.askAgain(r, now.Add(pace(a.RetryAfter)))
		k.stepAll(r, ownership.Event{Kind: ownership.EvBusy, Now: now, Successor: a.Holder, Detail: a.Detail})
		r.waitUntil = max(r.askedAt.Add(r.Wait), 1)
	case a.Code == lease.Busy:
		reason, detail := ownership.Refused, "the scope is busy"
		if a.Holder == nil { // others go first, for example: nobody can be named, and yet it is a matter of time
			reason = ownership.WaitTimeout
		}
		if a.Detail != "" {
			detail += ": " + a.Detail
		}
		k.refuse(r, reason, detail, a.Holder)
	default:
		k.refuse(r, reasonOf(a.Reason), string(a.Reason)+": "+a.Detail, a.Holder)
	}
}

// ofSession reports whether a refusal is of the session and not of what it asked
// for.
func ofSession(why lease.Reason) bool {
	return why == lease.SessionExpired || why == lease.SessionEnded || why == lease.SessionUnknown
}

// reasonOf says why a request is refused in the words of a hold.
func reasonOf(why lease.Reason) ownership.Reason {
	switch why {
	case lease.ScopeBlocked, lease.ScopeQuarantined:
		return ownership.Blocked
	case lease.WaitOver, lease.ReplacedByNewer, lease.Cancelled, lease.Deadlock, lease.SelfDeadlock, lease.QueueFull, lease.GroupBusy,
		lease.NotSupersedable, lease.Outdated, lease.NeverFits, lease.VersionConflict:
		return ownership.Reason(why) // the same words
	}
	return ownership.Refused
}

// pace spreads the attempts of many waiters around the server's hint (FC-41).
func pace(hint time.Duration) time.Duration {
	d := min(max(hint, shortestPace), longestPace)
	return d/2 + mrand.N(d)
}

// granted takes an answer that grants everything.
func (k *Keeper) granted(r *request, a lease.Answer) {
	k.hint(a)
	leases, seals := append([]lease.Lease{*a.Lease}, a.More...), append([]epoch.Receipt{a.Receipt}, a.Receipts...)
	for i, l := range leases {
		if i < len(seals) {
			k.keepReceipt(l, seals[i])
		}
		at := slices.IndexFunc(r.asked, func(h *hold) bool { return h.leaseID == l.ID })
		if at >= 0 && !r.waits() && r.asked[at].m.Term.Lease == l.ID {
			continue // a set was faster than this answer: it is claimed, or over, already
		}
		if at < 0 || !r.waits() {
			k.giveBackOrphan(l)
			continue
		}
		h := r.asked[at]
		h.since, h.grantedAt, h.endsWhy = l.AcquiredAt, a.Version, a.Detail
		e := grantEvent(k.cfg.Clock.Boot(), l)
		e.Detail = a.Detail
		k.step(h, e)
	}
}

func grantEvent(now boottime.Instant, l lease.Lease) ownership.Event {
	return ownership.Event{Kind: ownership.EvGranted, Now: now, Lease: l.ID, Epoch: l.Epoch, Confirm: l.Confirm, Grant: ownership.GrantOf(l)}
}

func (k *Keeper) keepReceipt(l lease.Lease, seal epoch.Receipt) {
	if len(seal) == 0 {
		return
	}
	r := cache.Receipt{Scope: l.Scope.String(), Epoch: l.Epoch, Seal: seal}
	k.persist(func() error { return k.cfg.Cache.PutReceipt(r) }, nil)
}
