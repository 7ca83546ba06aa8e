package sites

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// waits measures by this replica's clock for how long it has seen something. Only Tend uses it.
type waits struct{ since, next map[string]boottime.Instant }

// over reports whether what has this name was seen in every round for at least d.
func (w *waits) over(name string, d time.Duration, at boottime.Instant) bool {
	since, ok := w.since[name]
	if !ok {
		since = at
	}
	w.next[name] = since
	return at.Sub(since) >= d
}

// Tend does what follows from the state of each domain: it ends leases, waits out pauses and continues
// handovers. Call it every domain.AttendEvery, one call at a time.
func (s *Service) Tend(ctx context.Context) error {
	m := s.cache.Map()
	if m == nil || !slices.ContainsFunc(m.Rows, func(r domain.Row) bool { return unsettled(m.Site, r) }) {
		return nil
	}
	r, err := s.read(ctx)
	if err != nil {
		return err
	}
	s.waits.next = map[string]boottime.Instant{}
	t := tending{Service: s, domains: r.State.Index(), at: s.replica.Clock.Boot()}
	for _, row := range r.State.Rows {
		if unsettled(r.State.Site, row) {
			err = errors.Join(err, t.look(ctx, row))
		}
	}
	s.waits.since = s.waits.next
	_, unsaved := s.apply(ctx, r, t.all)
	if errors.Is(unsaved, store.ErrConflict) { // the next round looks again
		return err
	}
	return errors.Join(err, unsaved)
}

func unsettled(site string, r domain.Row) bool {
	if r.Site != site {
		return r.Exit != domain.ExitDone || r.Pause.For > 0
	}
	return r.Exit == domain.ExitDue || r.Pause.For > 0 || (r.Serves(site) && r.Handover.To != "") || (!r.Serves(site) && r.Exit == domain.NoExit)
}

// tending is one round of Tend. It looks at each domain after the state was read, and collects the steps
// that follow. They are stored together, and only if that state is still the stored one.
type tending struct {
	*Service
	domains *domain.Map
	at      boottime.Instant
	steps   []rule
}

func (t *tending) then(step func(domain.State, domain.Facts, domain.Pattern) domain.Change, p domain.Pattern) {
	t.steps = append(t.steps, func(s domain.State, f domain.Facts) (domain.Change, error) { return step(s, f, p), nil })
}

func (t *tending) all(s domain.State, f domain.Facts) (domain.Change, error) {
	out := domain.Change{State: s}
	for _, step := range t.steps {
		ch, err := step(out.State, f)
		if err != nil {
			return domain.Change{}, err
		}
		out = domain.Change{State: ch.State, Changed: out.Changed || ch.Changed, Events: append(out.Events, ch.Events...)}
	}
	return out, nil
}

func (t *tending) look(ctx context.Context, r domain.Row) error {
	if r.Pause.For > 0 && t.waits.over("pause "+r.Pause.ID+string(r.Pattern), r.Pause.For, t.at) {
		t.then(func(s domain.State, f domain.Facts, p domain.Pattern) domain.Change { return s.EndPause(f, p, r.Pause) }, r.Pattern)
	}
	switch site := t.domains.Site; {
	case r.Exit == domain.ExitDue, r.Site != site && r.Exit == domain.ExitDraining:
		return t.clear(ctx, r)
	case r.Site == site && !r.Serves(site):
		if t.waits.over(fmt.Sprint("answer ", t.domains.Starts, r.Pattern), domain.AnswerIn, t.at) {
			t.then(domain.State.GiveUp, r.Pattern)
		}
	case r.Handover.To != "":
		return t.handOver(ctx, r)
	}
	return nil
}

// clear ends the leases of a domain that the site may not renew. In that of another site it then opens
// the blocked scopes.
func (t *tending) clear(ctx context.Context, r domain.Row) error {
	held, err := t.leasesIn(ctx, t.domains, r.Pattern)
	if err == nil && len(held) > 0 {
		t.core.SettleAll(ctx, scopesOf(held))
		held, err = t.leasesIn(ctx, t.domains, r.Pattern)
	}
	if err != nil || slices.ContainsFunc(held, func(l lease.Lease) bool { return l.State != lease.Draining }) {
		return err
	}
	if t.then(domain.State.Evicted, r.Pattern); len(held) > 0 || r.Site == t.domains.Site {
		return nil
	}
	closed, err := t.closedIn(ctx, t.domains, r.Pattern)
	commands := make([]decide.Command, len(closed))
	for i, rec := range closed {
		commands[i].Action = decide.Vacate(rec.Scope)
	}
	for _, reply := range t.replica.Engine.DoAll(ctx, commands) {
		if reply.Err != nil {
			err = reply.Err
		}
	}
	if err == nil {
		t.then(domain.State.Emptied, r.Pattern)
	}
	return err
}

func scopesOf(leases []lease.Lease) []scope.Scope {
	scopes := make([]scope.Scope, len(leases))
	for i, l := range leases {
		scopes[i] = l.Scope
	}
	slices.SortFunc(scopes, scope.Scope.Compare)
	return slices.Compact(scopes)
}

func (t *tending) handOver(ctx context.Context, r domain.Row) error {
	empty := false
	if r.Draining() {
		left, err := t.left(ctx, t.domains, r.Pattern)
		if err != nil {
			return err
		}
		empty = left.empty()
	}
	t.steps = append(t.steps, func(s domain.State, f domain.Facts) (domain.Change, error) {
		return s.ContinueHandover(f, r.Pattern, empty)
	})
	return nil
}
