package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
)

func newKeyCaller(session string, n idempotency.Name) idempotency.Caller {
	return idempotency.Caller{Session: session, Nonce: "nonce-" + session, Name: n, Digest: idempotency.Request{Method: "POST"}.Digest()}
}

// runKeys runs actions over records that a store would show.
func runKeys(t *testing.T, records map[idempotency.ID]idempotency.Record, actions ...decide.Action) (store.Changes, decide.Outcome) {
	t.Helper()
	cmds := make([]decide.Command, len(actions))
	for i, a := range actions {
		cmds[i].Action = a
	}
	l := newLoaded(newSession("a"), newSession("b"))
	l.Keys = records
	changes, out, err := decide.Decider{}.Run(facts, cmds, l)
	require.NoError(t, err)
	return changes, out
}

func TestI7_TwoCallersOfOneBatchAreOneExecution(t *testing.T) {
	t.Parallel()
	n := idempotency.Name{Tenant: "acme", Operation: "deploy", Subject: "web", Key: "k"}
	theirs := n
	theirs.Tenant = "umbrella"
	p := idempotency.DefaultPolicy()
	begin := func(session string, n idempotency.Name, attempt string) decide.Action {
		return decide.BeginKey(p, idempotency.BeginRequest{Caller: newKeyCaller(session, n), Attempt: attempt})
	}
	done := decide.CompleteKey(p, idempotency.CompleteRequest{Caller: newKeyCaller("a", n), Attempt: "A1", Outcome: idempotency.Outcome{State: idempotency.Succeeded, Ref: "r"}})
	actions := []decide.Action{begin("a", n, "A1"), begin("b", n, "A2"), begin("b", theirs, "A3"), done, decide.InspectKey(newKeyCaller("b", n))}
	changes, out := runKeys(t, nil, actions...)
	var codes []idempotency.Code
	for _, r := range out.Results {
		codes = append(codes, r.Key.Code)
	}
	require.Equal(t, []idempotency.Code{idempotency.Begun, idempotency.Running, idempotency.Begun, idempotency.Completed, idempotency.Replayed}, codes)
	require.Len(t, changes.Keys, 2, "one row for each key")
	require.Empty(t, out.Lost)
	needs := decide.Needs([]decide.Command{{Action: actions[0]}, {Action: actions[1]}, {Action: actions[2]}})
	require.Equal(t, []idempotency.Name{n, theirs}, needs.Keys)
	require.Equal(t, []string{"a", "b"}, needs.Sessions)
}

func TestFC66_ALostExecutionIsReportedOnce(t *testing.T) {
	t.Parallel()
	n := idempotency.Name{Tenant: "acme", Operation: "deploy", Subject: "web", Key: "k"}
	rec := idempotency.Record{Name: n, Digest: newKeyCaller("a", n).Digest, State: idempotency.InProgress, Attempt: "A1", Session: "gone", Node: "n", BegunAt: now.Add(-time.Hour)}
	request := decide.InspectKey(newKeyCaller("a", n))
	seen := decide.ResolveKey(idempotency.DefaultPolicy(), idempotency.ResolveRequest{
		Name:    n,
		Attempt: "A1",
		Actor:   "person:ann",
		Seen:    "it runs",
		Outcome: idempotency.Outcome{State: idempotency.Succeeded},
	})
	changes, out := runKeys(t, map[idempotency.ID]idempotency.Record{n.ID(): rec}, request, request, seen)
	require.Equal(t, idempotency.IsUnknown, out.Results[1].Key.Code)
	require.Equal(t, idempotency.Resolved, out.Results[2].Key.Code)
	require.Len(t, out.Lost, 1)
	require.Len(t, changes.Audit, 2)
	require.Equal(t, idempotency.Succeeded, changes.Keys[0].State)
}
