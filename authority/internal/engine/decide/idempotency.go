package decide

import (
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	VerbKeyBegin    Verb = "key-begin"
	VerbKeyComplete Verb = "key-complete"
	VerbKeyInspect  Verb = "key-inspect"
	VerbKeyResolve  Verb = "key-resolve"
)

// keyRule is a rule over one idempotency record.
type keyRule func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer)

// The actions on idempotency keys need no command id: a retry that names the same
// attempt gets the same response, and nothing happens twice.

// BeginKey asks to execute a request.
func BeginKey(p idempotency.Policy, r idempotency.BeginRequest) Action {
	return Action{
		Verb:      VerbKeyBegin,
		Session:   r.Session,
		key:       r.Name,
		operation: r.Lineage,
		keyRule: func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
			return idempotency.Begin(f, p, c, r)
		},
	}
}

// CompleteKey reports how an attempt ended.
func CompleteKey(p idempotency.Policy, r idempotency.CompleteRequest) Action {
	return Action{
		Verb:    VerbKeyComplete,
		Session: r.Session,
		key:     r.Name,
		keyRule: func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
			return idempotency.Complete(f, p, c, r)
		},
	}
}

// InspectKey reads the state of a request.
func InspectKey(r idempotency.Caller) Action {
	return Action{
		Verb:    VerbKeyInspect,
		Session: r.Session,
		key:     r.Name,
		keyRule: func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
			return idempotency.Inspect(f, c, r)
		},
	}
}

// ResolveKey records the outcome that an operator has observed.
func ResolveKey(p idempotency.Policy, r idempotency.ResolveRequest) Action {
	return Action{
		Verb: VerbKeyResolve,
		key:  r.Name,
		keyRule: func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
			return idempotency.Resolve(f, p, c, r)
		},
	}
}

// ImportKey merges the record of another site.
func ImportKey(r idempotency.Record) Action {
	return Action{
		Verb: VerbSettle,
		key:  r.Name,
		keyRule: func(f lease.Facts, c idempotency.Case) (idempotency.Change, idempotency.Answer) {
			return idempotency.Import(f, c, r)
		},
	}
}

// runKeyRule runs the rule of an action on a key, over the record as the earlier commands of
// the batch have left it.
func (s *txState) runKeyRule(f lease.Facts, a Action) Result {
	id := a.key.ID()
	c := idempotency.Case{Sessions: map[string]lease.Session{}}
	rec, changed := s.keys.rows[id]
	if !changed {
		rec = s.loaded.Keys[id]
	}
	c.Record = rec
	for _, session := range []string{a.Session, rec.Session} {
		if v, ok := s.lookupSession(session); ok {
			c.Sessions[session] = v
		}
	}
	caller := operation{lineage: a.operation, node: c.Sessions[a.Session].Node, tenants: []string{a.key.Tenant}}
	c.Finishing = s.delaysHandover(f, caller)
	ch, answer := a.keyRule(f, c)
	if ch.Record != nil {
		s.keys.put(id, *ch.Record)
		if ch.Record.State == idempotency.Unknown && rec.State == idempotency.InProgress {
			s.lostKeys = append(s.lostKeys, *ch.Record)
		}
		if ch.Record.State != idempotency.InProgress && rec.State == idempotency.InProgress {
			s.endedKeys = append(s.endedKeys, id)
		}
	}
	s.audit = append(s.audit, ch.Audit...)
	return Result{Key: answer}
}
