package lease

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
)

// Resolution says what became of one effect.
type Resolution struct {
	Effect  string
	Outcome effect.State // succeeded or failed
	Seen    string       // what was seen, where
}

// ResolveRequest holds what a reconciler found. Ref names its lease. A person has no
// session, and gives Actor instead.
type ResolveRequest struct {
	Ref
	Actor       string
	Resolutions []Resolution
	Reopen      bool
	Seen        string // with Reopen: what was seen of the whole; evidence may be incomplete
	// With Reopen, after a cut of the history: nodes that have not reported since the cut at
	// ForgottenAt, and those of them whose report a person does not wait for.
	Silent      []string
	Without     []string
	Reason      string // for Without
	ForgottenAt time.Time
}

// Resolve records observations, and reopens the scope when the reconciler says
// so and no reported effect is left (DESIGN 5.9; I6). Nothing is recorded
// unless everything of the request can be. Reopening ends a person's lease;
// a controller releases its own.
func Resolve(f Facts, p Policy, c Case, r ResolveRequest) (Change, Answer) {
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	l, by, refused := f.resolver(c, r)
	if refused != nil {
		return ch, *refused
	}
	if c.Scope.State == Open { // its node has accounted for everything meanwhile
		ch = ch.merge(f.endOfPerson(p, c, &l, by))
		return ch, Answer{Code: AlreadyEnded, Lease: &l, Epoch: c.Scope.Epoch, Detail: "the scope is open already"}
	}
	found, refused := f.observed(c, r, by)
	if refused != nil {
		return ch, *refused
	}
	ch = ch.merge(found)
	c = c.Apply(found)
	if !r.Reopen {
		return ch, Answer{Code: Done, Lease: &l, Epoch: c.Scope.Epoch, Detail: fmt.Sprintf("effects left to resolve: %d", len(c.Evidence))}
	}
	if refused := mayReopen(c, r); refused != nil {
		return Change{}, *refused
	}
	opened := f.unlock(c, by, "scope-reopened", r.finding())
	ch = ch.merge(opened)
	ch = ch.merge(f.endOfPerson(p, c.Apply(opened), &l, by))
	return ch, Answer{Code: Done, Lease: &l, Epoch: c.Scope.Epoch, Detail: "the scope is open"}
}

// endOfPerson ends the lease of a person who has reconciled an open scope, so that the next request
// is granted. It changes no lease of a controller.
func (f Facts) endOfPerson(p Policy, c Case, l *Lease, by string) Change {
	if !l.byPerson() {
		return Change{}
	}
	ch := f.end(p, c, *l, Session{}, Released, ending{by: by, detail: "reopened", clean: true})
	l.State = Ended
	return ch
}

// resolver returns the lease under which r was made.
func (f Facts) resolver(c Case, r ResolveRequest) (Lease, string, *Answer) {
	if r.Actor != "" {
		if l, ok := c.reconciler(r.Actor); ok {
			return l, r.Actor, nil
		}
		return Lease{}, "", f.notReconciler(c)
	}
	s := c.Sessions[r.Session]
	if refused := f.Speaks(s, r.Session, r.Nonce); refused != nil {
		return Lease{}, "", refused
	}
	l, ok := c.find(r.Ref)
	if !ok || l.Purpose != Reconcile || l.State != Live {
		return Lease{}, "", f.notReconciler(c)
	}
	return l, fmt.Sprintf("%s on node %s", l.Holder, s.Node), nil
}

func (f Facts) notReconciler(c Case) *Answer {
	if refused := f.Elsewhere(c.Scope.Scope); refused != nil {
		return refused
	}
	a := reject(NotReconciler, "claim the scope for reconciliation first")
	a.Epoch = c.Scope.Epoch
	if len(c.Leases) > 0 {
		l := c.blocker()
		a.Holder = f.Summarize(l, c.Sessions[l.Session])
	}
	return &a
}

// observed is the evidence with what the reconciler saw, or what is wrong.
func (f Facts) observed(c Case, r ResolveRequest, by string) (Change, *Answer) {
	open := make(map[string]Evidence, len(c.Evidence))
	for _, e := range c.Evidence {
		open[e.Effect.ID] = e
	}
	var ch Change
	for _, said := range r.Resolutions {
		e, ok := open[said.Effect]
		if refused := said.malformed(ok); refused != nil {
			return Change{}, refused
		}
		delete(open, said.Effect)
		e.Observation = &Observation{Outcome: said.Outcome, Seen: said.Seen, By: by, At: f.Stamp()}
		e.Effect.State, e.Effect.Reason, e.Effect.SettledAt = effect.Reconciled, string(said.Outcome)+": "+said.Seen, f.Stamp()
		ch.Evidence = append(ch.Evidence, e)
		line := f.audit(by, "effect-resolved", Lease{ID: e.Effect.Lease, Scope: c.Scope.Scope, Node: e.Node, Epoch: e.Effect.Epoch},
			fmt.Sprintf("effect %s %s: %s", e.Effect.ID, said.Outcome, said.Seen))
		ch.Audit = append(ch.Audit, line)
	}
	return ch, nil
}

func (r Resolution) malformed(known bool) *Answer {
	var a Answer
	switch {
	case !known:
		a = reject(InvalidRequest, fmt.Sprintf("effect %q: must be an open or unknown effect of the scope, named once", r.Effect))
	case r.Outcome != effect.Succeeded && r.Outcome != effect.Failed:
		a = reject(InvalidRequest, fmt.Sprintf("outcome %q of effect %s: must be %s or %s", r.Outcome, r.Effect, effect.Succeeded, effect.Failed))
	case strings.TrimSpace(r.Seen) == "":
		a = reject(InvalidRequest, fmt.Sprintf("seen of effect %s: must say what you saw", r.Effect))
	default:
		return nil
	}
	return &a
}

// missing are the silent nodes that the person has not named.
func (r ResolveRequest) missing() []string {
	if strings.TrimSpace(r.Reason) == "" {
		return r.Silent
	}
	return slices.DeleteFunc(slices.Clone(r.Silent), func(n string) bool { return slices.Contains(r.Without, n) })
}

// finding is what the audit log keeps of a reopening.
func (r ResolveRequest) finding() string {
	if len(r.Without) == 0 {
		return r.Seen
	}
	return fmt.Sprintf("%s; without the reports of %s: %s", r.Seen, strings.Join(r.Without, ", "), r.Reason)
}

func mayReopen(c Case, r ResolveRequest) *Answer {
	var a Answer
	switch {
	case len(c.Evidence) > 0:
		ids := make([]string, len(c.Evidence))
		for i, e := range c.Evidence {
			ids[i] = e.Effect.ID
		}
		a = reject(Unresolved, fmt.Sprintf("resolve these effects first: %s", strings.Join(ids, ", ")))
	case strings.TrimSpace(r.Seen) == "":
		a = reject(InvalidRequest, "seen: must say what you saw, because the reports of nodes may be incomplete")
	case c.Scope.Forgotten && !c.Scope.ForgottenAt.Equal(r.ForgottenAt):
		a = reject(Unresolved, "the history was cut again; look at the evidence again")
	case c.Scope.Forgotten && len(r.missing()) > 0:
		a = reject(Unresolved, "these nodes have not reported since the failover: "+strings.Join(r.missing(), ", ")+
			"; wait for them, or use --without and --reason to reopen the scope without their reports")
	default:
		return nil
	}
	a.Epoch = c.Scope.Epoch
	return &a
}
