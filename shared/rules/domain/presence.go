package domain

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
)

// The times of S3 and S4.
const (
	InFor       = 5 * time.Second        // a replica is in, from when it asked for a renewal that was answered
	AttendEvery = 500 * time.Millisecond // it renews its row
	AnswerIn    = 5 * time.Second        // or the site ends the leases of the domain, and renews the others

	// staleRowAge is the age of a row beyond which nobody waits for its next renewal.
	staleRowAge = 2 * time.Second
)

// Mark is what a replica writes into its row. Renewals counts those that it sent while it was in. It
// rises only after a response, so renewals that arrive late together count once.
type Mark struct {
	In       bool
	Renewals uint64
}

// Other is the row of another replica.
type Other struct {
	ID string
	Mark
	Age time.Duration // by the clock of the store; it only ends a probe early
}

// Presence says whether a replica is in: whether it knows that its site was not down since the site
// last came back (S4). Only then does it grant, renew and respond. The zero value is out.
type Presence struct {
	in       bool
	since    boottime.Instant
	renewals uint64

	probing bool
	began   boottime.Instant
	seen    map[string]observedReplica
}

type observedReplica struct {
	renewals  uint64
	increases int
}

// In reports whether the replica is in at that time.
func (p Presence) In(at boottime.Instant) bool { return p.in && at.Sub(p.since) < InFor }

// Unanswered reports whether the replica is out because no renewal of its row was answered in time.
func (p Presence) Unanswered(at boottime.Instant) bool {
	return (p.in && !p.In(at)) || (p.probing && at.Sub(p.began) >= InFor)
}

// Mark returns what a renewal writes that is sent at that time.
func (p Presence) Mark(at boottime.Instant) Mark {
	if !p.In(at) {
		return Mark{Renewals: p.renewals}
	}
	return Mark{In: true, Renewals: p.renewals + 1}
}

// Renewed handles the response to a renewal. A replica that is out probes the others. If one that
// is in renews twice during the probe, this one is in as well. If none will, comeBack is true: it
// must store State.ComeBack.
func (p Presence) Renewed(wrote Mark, asked, answered boottime.Instant, others []Other) (next Presence, comeBack bool) {
	if wrote.In {
		return Presence{in: true, since: asked, renewals: wrote.Renewals}, false
	}
	next = Presence{renewals: wrote.Renewals, probing: true, began: asked, seen: map[string]observedReplica{}}
	if p.probing {
		next.began = p.began
	}
	if answered.Sub(next.began) >= InFor {
		return Presence{renewals: wrote.Renewals}, true
	}
	comeBack = true
	for _, o := range others {
		w, known := p.seen[o.ID]
		if known && o.Renewals > w.renewals {
			w.increases++
		}
		if w.increases >= 2 {
			return Presence{in: true, since: next.began, renewals: wrote.Renewals}, false
		}
		next.seen[o.ID] = observedReplica{o.Renewals, w.increases}
		comeBack = comeBack && (!o.In || o.Age > staleRowAge)
	}
	return next, comeBack
}

// CameBack returns the presence after State.ComeBack was stored. asked is from before it was read.
func (p Presence) CameBack(asked boottime.Instant) Presence {
	return Presence{in: true, since: asked, renewals: p.renewals}
}
