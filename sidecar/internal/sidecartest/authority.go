package sidecartest

import (
	"context"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// Authority is a scripted one: it grants what nobody has, with epochs that grow,
// in the order of the requests, and lets the test take things away.
type Authority struct {
	ttl time.Duration

	mu       sync.Mutex
	epoch    epoch.Epoch
	version  uint64
	silent   bool
	beats    int
	others   map[string]*lease.Summary
	refusals map[string]lease.Answer
	leases   map[string]lease.Lease
	ended    []node.Ended
	blocked  map[string]*node.Evidence
	waiters  []*waiter
	slots    int // the next one
	releases chan node.ReleaseCommand
	resets   chan node.CleanedCommand
	nudge    func(lease.SetVersion)
	keys     keys
}

var _ keeper.Link = (*Authority)(nil)

// NewAuthority returns one whose sessions live for ttl.
func NewAuthority(ttl time.Duration) *Authority {
	return &Authority{
		ttl: ttl, version: 1, others: map[string]*lease.Summary{}, refusals: map[string]lease.Answer{},
		leases: map[string]lease.Lease{}, blocked: map[string]*node.Evidence{}, releases: make(chan node.ReleaseCommand, 64), resets: make(chan node.CleanedCommand, 64),
		keys: newKeys(),
	}
}

// Resets are the words on reset hooks that it got, in order.
func (a *Authority) Resets() <-chan node.CleanedCommand { return a.resets }

// Releases are the releases it got, in order.
func (a *Authority) Releases() <-chan node.ReleaseCommand { return a.releases }

// Beats is how many heartbeats it has confirmed.
func (a *Authority) Beats() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.beats
}

// SetSilent makes it answer nothing, or answer again.
func (a *Authority) SetSilent(silent bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.silent = silent
	a.keys.wakeLocked()
}

// Other is somebody else's lease of a scope, with the next epoch.
func (a *Authority) Other(s scope.Scope) *lease.Summary {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.otherLocked(s)
}

func (a *Authority) otherLocked(s scope.Scope) *lease.Summary {
	a.epoch++
	o := &lease.Summary{
		Scope: s, Lease: "01JF8Z6M0000000000000OTHER", Holder: lease.Holder{Kind: lease.HolderDeployment, ID: "web-42"}, Node: "node-b",
		Epoch: a.epoch, State: lease.Live, Since: time.Date(2026, 1, 2, 15, 4, 5, 0, time.UTC), Alive: true, ExpiresIn: a.ttl,
	}
	a.others[s.String()] = o
	return o
}

// Leave frees a scope that somebody else had, for who waits for it.
func (a *Authority) Leave(s scope.Scope) {
	a.change(func() {
		delete(a.others, s.String())
		a.serveLocked()
	})
}

// Refuse answers every request for a scope like this.
func (a *Authority) Refuse(s scope.Scope, answer lease.Answer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refusals[s.String()] = answer
}

// Take ends the sidecar's lease of a scope; with a successor when one is due.
func (a *Authority) Take(s scope.Scope, why lease.EndReason, by, detail string, succeeded bool) {
	a.mu.Lock()
	a.version++
	for id, l := range a.leases {
		if l.Scope != s {
			continue
		}
		delete(a.leases, id)
		l.State, l.EndReason, l.EndedBy, l.EndDetail = lease.Ended, why, by, detail
		e := node.Ended{Lease: l}
		if succeeded {
			e.Successor = a.otherLocked(s)
		}
		a.ended = append(a.ended, e)
	}
	v := a.versionLocked()
	a.mu.Unlock()
	a.nudge(v)
}

func (a *Authority) versionLocked() lease.SetVersion {
	return lease.SetVersion{Generation: 1, Version: a.version}
}

// Heartbeat implements keeper.Link.
func (a *Authority) Heartbeat(context.Context, node.Beat) (node.BeatAnswer, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.silent {
		return node.BeatAnswer{}, keeper.ErrUnreachable
	}
	a.beats++
	return node.BeatAnswer{Taken: true, Answer: lease.Answer{Code: lease.Renewed, Version: a.versionLocked(), Remaining: a.ttl}}, nil
}

// FetchSet implements keeper.Link.
func (a *Authority) FetchSet(_ context.Context, _, _ string, _, requests []string) (node.Set, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.silent {
		return node.Set{}, keeper.ErrUnreachable
	}
	set := node.Set{Version: a.versionLocked(), Remaining: a.ttl, Ended: a.ended}
	for _, l := range a.leases {
		set.Leases = append(set.Leases, node.SetLease{Lease: l, OwnRemaining: -1, SupersededFor: a.ttl})
	}
	for _, id := range requests {
		if w := a.waiterLocked(id); w != nil {
			set.Waiting = append(set.Waiting, w.stands)
		}
	}
	return set, nil
}

// Do implements keeper.Link.
func (a *Authority) Do(_ context.Context, c node.Command) (lease.Answer, error) {
	a.mu.Lock()
	before := a.versionLocked()
	answer, err := a.doLocked(c)
	v, nudge := a.versionLocked(), a.nudge
	a.mu.Unlock()
	if before != v {
		nudge(v)
	}
	return answer, err
}

func (a *Authority) doLocked(c node.Command) (lease.Answer, error) {
	switch {
	case a.silent:
		return lease.Answer{}, keeper.ErrUnreachable
	case c.Acquire != nil:
		return a.acquireLocked(c), nil
	case c.Cancel != nil:
		return a.cancelLocked(c.Cancel), nil
	case c.Claim != nil:
		l := a.leases[c.Claim.Lease]
		l.State = lease.Live
		a.leases[l.ID] = l
		return lease.Answer{Code: lease.Claimed, Lease: &l, Version: a.versionLocked(), Epoch: l.Epoch, Remaining: a.ttl}, nil
	case c.Resolve != nil:
		return a.resolveLocked(c.Resolve), nil
	case c.Cleaned != nil:
		delete(a.leases, c.Cleaned.Lease)
		delete(a.blocked, c.Cleaned.Scope.String())
		a.version++
		v := a.versionLocked()
		a.serveLocked()
		a.resets <- *c.Cleaned
		return lease.Answer{Code: lease.Done, Version: v}, nil
	}
	return a.releaseLocked(*c.Release), nil
}

// Confirm implements keeper.Link.
func (a *Authority) Confirm(_ context.Context, c node.Confirmation) (lease.Answer, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.silent {
		return lease.Answer{}, keeper.ErrUnreachable
	}
	if _, held := a.leases[c.Lease.Lease]; !held {
		return lease.Answer{Code: lease.Lost, Reason: lease.NoLease}, nil
	}
	return lease.Answer{Code: lease.Claimed}, nil
}

// Reregister implements keeper.Link.
func (a *Authority) Reregister() {}
