package signin

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
)

const (
	// lookupTimeout is short, because the page that explains an outage of the store waits for it.
	lookupTimeout = 2 * time.Second
	// signOutTimeout bounds the write of a sign-out.
	signOutTimeout = 5 * time.Second
	// forgetInterval is how often the expired sessions are dropped from memory.
	forgetInterval = time.Hour
)

// signOuts knows which sessions were signed out. The store decides. While it fails, a replica goes by what it
// has last learned of a session, so that operators can still read why. It refuses a session that it does not know.
type signOuts struct {
	store store.SignOuts
	clock clock.Clock

	mu         sync.Mutex
	known      map[string]knownSession // by ticket.sessionID
	nextForget time.Time
}

// knownSession is what a replica has last learned of a session.
type knownSession struct {
	isSignedOut bool // once true, it stays true
	learnedAt   time.Time
	ticket      ticket
}

// isOpen reports whether a session was not signed out. It asks the store, unless it has done so within maxAge.
func (o *signOuts) isOpen(ctx context.Context, t ticket, maxAge time.Duration) bool {
	last, isKnown := o.recall(t)
	if last.isSignedOut {
		return false
	}
	age := o.clock.Now().Sub(last.learnedAt)
	if isKnown && age >= 0 && age < maxAge {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	isSignedOut, err := o.store.HasSignOut(ctx, t.sessionID())
	if err == nil {
		o.remember(t, isSignedOut)
	}
	last, isKnown = o.recall(t)
	return isKnown && !last.isSignedOut
}

// add ends a session on this replica, and unless it fails, on all others. A browser that leaves does not stop it.
func (o *signOuts) add(ctx context.Context, t ticket) error {
	o.remember(t, true)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), signOutTimeout)
	defer cancel()
	return o.store.PutSignOut(ctx, t.sessionID(), t.Expires)
}

// listOpen returns the sessions that this replica has accepted, and that were not signed out.
func (o *signOuts) listOpen() (open []ticket) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range o.known {
		if !s.isSignedOut {
			open = append(open, s.ticket)
		}
	}
	return open
}

func (o *signOuts) recall(t ticket) (_ knownSession, isKnown bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	last, isKnown := o.known[t.sessionID()]
	return last, isKnown
}

func (o *signOuts) remember(t ticket, isSignedOut bool) {
	now := o.clock.Now()
	id := t.sessionID()
	o.mu.Lock()
	defer o.mu.Unlock()
	if now.After(o.nextForget) {
		maps.DeleteFunc(o.known, func(_ string, s knownSession) bool { return now.After(s.ticket.Expires) })
		o.nextForget = now.Add(forgetInterval)
	}
	o.known[id] = knownSession{isSignedOut: isSignedOut || o.known[id].isSignedOut, learnedAt: now, ticket: t}
}
