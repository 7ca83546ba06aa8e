package decide

import (
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

// The verbs of idempotency keys.
const (
	VerbKeyBegin    Verb = "key-begin"
	VerbKeyComplete Verb = "key-complete"
	VerbKeyInspect  Verb = "key-inspect"
	VerbKeyResolve  Verb = "key-resolve"
)

// keyRule is a rule over one idempotency record.
type keyRule func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer)

// The actions on idempotency keys need no command id: a repeat that names the same
// attempt gets the same answer, and nothing happens twice.

// BeginKey asks to execute a request.
func BeginKey(p idempotency.Policy, r idempotency.BeginRequest) Action {
	return Action{Verb: VerbKeyBegin, Session: r.Session, key: r.Name,
		keyed: func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
			return idempotency.Begin(f, p, c, r)
		}}
}

// CompleteKey tells how an attempt ended.
func CompleteKey(p idempotency.Policy, r idempotency.CompleteRequest) Action {
	return Action{Verb: VerbKeyComplete, Session: r.Session, key: r.Name,
		keyed: func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
			return idempotency.Complete(f, p, c, r)
		}}
}

// InspectKey asks what has become of a request.
func InspectKey(r idempotency.Caller) Action {
	return Action{Verb: VerbKeyInspect, Session: r.Session, key: r.Name,
		keyed: func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
			return idempotency.Inspect(f, c, r)
		}}
}

// ResolveKey makes what a person saw the outcome.
func ResolveKey(p idempotency.Policy, r idempotency.ResolveRequest) Action {
	return Action{Verb: VerbKeyResolve, key: r.Name,
		keyed: func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
			return idempotency.Resolve(f, p, c, r)
		}}
}

// ofKey runs the rule of an action on a key, over what the commands before it have
// made of the record.
func (s *state) ofKey(f lease.Facts, a Action) Result {
	id := a.key.ID()
	c := idempotency.Case{Sessions: map[string]lease.Session{}}
	rec, changed := s.keys.rows[id]
	if !changed {
		rec = s.loaded.Keys[id]
	}
	c.Record = rec
	for _, session := range []string{a.Session, rec.Session} {
		if v, ok := s.session(session); ok {
			c.Sessions[session] = v
		}
	}
	ch, answer := a.keyed(f, c)
	if ch.Record != nil {
		s.keys.put(id, *ch.Record)
		if ch.Record.State == idempotency.Unknown && rec.State == idempotency.InProgress {
			s.lost = append(s.lost, *ch.Record)
		}
	}
	s.audit = append(s.audit, ch.Audit...)
	return Result{Key: answer}
}
