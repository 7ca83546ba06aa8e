package idempotency_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	ttl       = 15 * time.Second
	lockDelay = 2500 * time.Millisecond
)

var start = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)

// bench is one record in the hands of the rules: the test asks, the bench takes
// over what they want written.
type bench struct {
	facts  lease.Facts
	policy idempotency.Policy
	c      idempotency.Case
	audit  []lease.Audit
}

func setup() *bench {
	b := &bench{
		facts:  lease.Facts{Now: start, Generation: 3, Pause: lease.NoPause(), MaxTTL: time.Minute, LockDelay: lockDelay},
		policy: idempotency.DefaultPolicy(),
		c:      idempotency.Case{Sessions: map[string]lease.Session{}},
	}
	for _, node := range []string{"a", "b"} {
		b.open("S-"+node, node)
	}
	return b
}

func (b *bench) open(id, node string) {
	b.c.Sessions[id] = lease.Session{ID: id, Node: node, Nonce: "n", TTL: ttl, ExpiresAt: b.facts.Now.Add(ttl)}
}

// beat renews a session that nobody has ended.
func (b *bench) beat(id string) {
	s := b.c.Sessions[id]
	s.ExpiresAt = b.facts.Now.Add(s.TTL)
	b.c.Sessions[id] = s
}

func (b *bench) passes(d time.Duration) { b.facts.Now = b.facts.Now.Add(d) }

// lose lets the time of session S-a pass, while S-b lives on.
func (b *bench) lose() {
	b.passes(ttl + lockDelay)
	b.beat("S-b")
}

func (b *bench) takes(ch idempotency.Change, a idempotency.Answer) idempotency.Answer {
	if ch.Record != nil {
		b.c.Record = *ch.Record
	}
	b.audit = append(b.audit, ch.Audit...)
	return a
}

var (
	name   = idempotency.Name{Tenant: "acme", Operation: "deploy", Subject: "acme/environment:prod", Key: "k-1"}
	digest = idempotency.Request{Method: "POST", Path: "/deployments", Body: []byte("plan 1")}.Digest()
	other  = idempotency.Request{Method: "POST", Path: "/deployments", Body: []byte("plan 2")}.Digest()
)

func caller(node string) idempotency.Caller {
	return idempotency.Caller{Session: "S-" + node, Nonce: "n", Name: name, Digest: digest}
}

func (b *bench) begin(node, attempt string) idempotency.Answer {
	return b.takes(idempotency.Begin(b.facts, b.policy, b.c, idempotency.BeginRequest{Caller: caller(node), Attempt: attempt}))
}

func (b *bench) complete(node, attempt string, o idempotency.Outcome) idempotency.Answer {
	return b.takes(idempotency.Complete(b.facts, b.policy, b.c, idempotency.CompleteRequest{Caller: caller(node), Attempt: attempt, Outcome: o}))
}

// withdraw says that the attempt never executed anything.
func (b *bench) withdraw(node, attempt string) idempotency.Answer {
	return b.takes(idempotency.Complete(b.facts, b.policy, b.c, idempotency.CompleteRequest{
		Caller:  caller(node),
		Attempt: attempt,
		Outcome: failed("no such program"),
		Rerun:   true,
	}))
}

func (b *bench) inspect(node string) idempotency.Answer {
	return b.takes(idempotency.Inspect(b.facts, b.c, caller(node)))
}

func (b *bench) resolve(attempt string, o idempotency.Outcome, rerun bool) idempotency.Answer {
	return b.takes(idempotency.Resolve(b.facts, b.policy, b.c, idempotency.ResolveRequest{
		Name:    name,
		Attempt: attempt,
		Actor:   "person:ann",
		Outcome: o,
		Seen:    "looked at the cluster",
		Rerun:   rerun,
	}))
}

func succeeded(ref string) idempotency.Outcome {
	return idempotency.Outcome{State: idempotency.Succeeded, Ref: ref}
}

func failed(ref string) idempotency.Outcome {
	return idempotency.Outcome{State: idempotency.FailedTerminal, Ref: ref}
}

func requireCode(t testing.TB, want idempotency.Code, a idempotency.Answer) {
	t.Helper()
	require.Equal(t, want, a.Code, "%s %s", a.Reason, a.Detail)
}
