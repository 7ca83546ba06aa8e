package sidecartest

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/once"
	"github.com/forgeyard/concurrency/sidecar/keeper"
)

// keys are the idempotency records, in the hands of the authority's own rules.
type keys struct {
	records  map[idempotency.ID]idempotency.Record
	sessions map[string]lease.Session
	session  string           // of this node
	mute     bool             // it takes what it is asked, and the answers are lost
	raised   epoch.Generation // by cuts that it has noticed
	pause    lease.Pause
	domains  *domain.Map
	changed  chan struct{}
}

// others is the session of another node.
const others = "01JF8Z6M000000000000OTHERS"

func newKeys() keys {
	k := keys{records: map[idempotency.ID]idempotency.Record{}, sessions: map[string]lease.Session{}, session: session, changed: make(chan struct{}), pause: lease.NoPause()}
	k.openLocked(session, "node-a")
	k.openLocked(others, "node-b")
	return k
}

func (k *keys) openLocked(id, node string) {
	k.sessions[id] = lease.Session{ID: id, Node: node, TTL: time.Hour, ExpiresAt: clock.System().Now().Add(time.Hour)}
}

func (k *keys) wakeLocked() {
	close(k.changed)
	k.changed = make(chan struct{})
}

// LoseKeyAnswers makes it take questions about keys, and lose the answers.
func (a *Authority) LoseKeyAnswers(lose bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.keys.mute = lose
	a.keys.wakeLocked()
}

// EndKeySession gives this node another session: what it has begun is unknown.
func (a *Authority) EndKeySession() {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.keys.sessions, a.keys.session)
	a.keys.renewLocked()
}

// RevokeKeySession gives this node another session before the time of the former one is over.
func (a *Authority) RevokeKeySession() {
	a.mu.Lock()
	defer a.mu.Unlock()
	former := a.keys.sessions[a.keys.session]
	former.End = lease.SessionRevoked
	a.keys.sessions[former.ID] = former
	a.keys.renewLocked()
}

func (k *keys) renewLocked() {
	k.session += "-2"
	k.openLocked(k.session, "node-a")
}

// ForgetKeys is a cut of the authority's history.
func (a *Authority) ForgetKeys() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.keys.records)
}

// CutKeys is a cut of the authority's history that it has noticed: until EndKeyPause it waits
// for what the nodes say.
func (a *Authority) CutKeys() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.keys.records)
	a.keys.raised++
	a.keys.pause = lease.Pause{Whole: true}
	a.keys.wakeLocked()
}

// EndKeyPause ends the pause after CutKeys.
func (a *Authority) EndKeyPause() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.keys.pause = lease.NoPause()
}

// KeysIn makes the authority the site east, with one domain for all keys.
func (a *Authority) KeysIn(r domain.Row) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r.Pattern = domain.Rest
	a.keys.domains = domain.State{Site: "east", Rows: []domain.Row{r}}.Index()
}

// Key is the record of a name.
func (a *Authority) Key(n idempotency.Name) idempotency.Record {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.keys.records[n.ID()]
}

// OtherBegins is another node that asks to execute a request.
func (a *Authority) OtherBegins(r idempotency.BeginRequest) idempotency.Answer {
	a.mu.Lock()
	defer a.mu.Unlock()
	r.Session = others
	return a.ruleLocked(r.Name, beginKey(r))
}

type keyRule func(lease.Facts, idempotency.Case) (idempotency.Change, idempotency.Answer)

func beginKey(r idempotency.BeginRequest) keyRule {
	return func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
		return idempotency.Begin(f, idempotency.DefaultPolicy(), c, r)
	}
}

func (a *Authority) ruleLocked(n idempotency.Name, rule keyRule) idempotency.Answer {
	f := lease.Facts{Now: clock.System().Now(), Pause: a.keys.pause, MaxTTL: time.Hour, Domains: a.keys.domains}
	change, answer := rule(f, idempotency.Case{Record: a.keys.records[n.ID()], Sessions: a.keys.sessions})
	if change.Record != nil {
		a.keys.records[n.ID()] = *change.Record
	}
	return answer
}

// onKey answers a question of this node, once it is not silent any more.
func (a *Authority) onKey(ctx context.Context, n idempotency.Name, rule func(session string) keyRule) (idempotency.Answer, error) {
	for {
		a.mu.Lock()
		changed, mute := a.keys.changed, a.keys.mute
		var answer idempotency.Answer
		if !a.silent {
			answer = a.ruleLocked(n, rule(a.keys.session))
		}
		heard := !a.silent && !mute
		a.mu.Unlock()
		if heard {
			return answer, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return idempotency.Answer{}, keeper.ErrUnreachable
		}
	}
}

var _ once.Authority = (*Authority)(nil)

// Connected implements once.Authority.
func (a *Authority) Connected(context.Context) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.silent {
		return keeper.ErrUnreachable
	}
	return nil
}

// Raised implements once.Authority.
func (a *Authority) Raised(ctx context.Context, above epoch.Generation) (epoch.Generation, error) {
	for {
		a.mu.Lock()
		now, changed, silent := a.keys.raised, a.keys.changed, a.silent
		a.mu.Unlock()
		if now > above && !silent {
			return now, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// BeginKey implements once.Authority.
func (a *Authority) BeginKey(ctx context.Context, r idempotency.BeginRequest) (idempotency.Answer, error) {
	return a.onKey(ctx, r.Name, func(session string) keyRule {
		r.Session = session
		return beginKey(r)
	})
}

// CompleteKey implements once.Authority.
func (a *Authority) CompleteKey(ctx context.Context, r idempotency.CompleteRequest) (idempotency.Answer, error) {
	return a.onKey(ctx, r.Name, func(session string) keyRule {
		r.Session = session
		return func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
			return idempotency.Complete(f, idempotency.DefaultPolicy(), c, r)
		}
	})
}

// InspectKey implements once.Authority.
func (a *Authority) InspectKey(ctx context.Context, r idempotency.Caller) (idempotency.Answer, error) {
	return a.onKey(ctx, r.Name, func(session string) keyRule {
		r.Session = session
		return func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
			return idempotency.Inspect(f, c, r)
		}
	})
}
