package idempotency_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

// loseHistory puts back a store that never heard of the request.
func (b *bench) loseHistory() {
	b.c.Record = idempotency.Record{}
	b.facts.Pause = lease.Pause{Whole: true}
}

func (b *bench) remind(node, attempt string) idempotency.Answer {
	return b.takes(idempotency.Begin(b.facts, b.policy, b.c, idempotency.BeginRequest{Caller: caller(node), Attempt: attempt, Running: true}))
}

func TestFC51_AfterACutNobodyBeginsWhatANodeMayExecute(t *testing.T) {
	t.Parallel()
	b := setup()
	requireCode(t, idempotency.Begun, b.begin("a", "A1"))
	b.loseHistory()
	refused := b.begin("b", "A2")
	require.Equal(t, lease.HistoryCut, refused.Reason)
	require.Contains(t, refused.Detail, "try again in 1m3s")
	requireCode(t, idempotency.Begun, b.remind("a", "A1"))
	requireCode(t, idempotency.Running, b.begin("b", "A2"))
	requireCode(t, idempotency.Completed, b.complete("a", "A1", succeeded("r-1")))
	requireCode(t, idempotency.Replayed, b.begin("b", "A2"))

	b.loseHistory()
	b.facts.Pause.SinceDataLoss = time.Minute + lockDelay
	requireCode(t, idempotency.Begun, b.begin("b", "A2"))
	requireCode(t, idempotency.Running, b.remind("a", "A1"))
}

// A sidecar of the first release begins an outcome again that the authority does not know.
func TestFC51_AnOutcomeCountsWithoutItsBeginningAfterACut(t *testing.T) {
	t.Parallel()
	b := setup()
	b.begin("a", "A1")
	b.loseHistory()
	requireCode(t, idempotency.Completed, b.complete("a", "A1", succeeded("r-1")))
	require.Equal(t, "r-1", b.begin("b", "A2").Record.Ref)
	b.loseHistory()
	requireCode(t, idempotency.NotFound, b.withdraw("a", "A1"))
}

// The store knows a failure of before, after which the request was begun again.
func TestFC51_AfterACutAFailureOfBeforeFreesNoKey(t *testing.T) {
	t.Parallel()
	b := setup()
	b.policy.RetryFailed = true
	b.begin("a", "A1")
	b.complete("a", "A1", failed("no disk"))
	b.facts.Pause = lease.Pause{Whole: true}
	require.Equal(t, lease.HistoryCut, b.begin("b", "A3").Reason)
	before := b.c.Record
	requireCode(t, idempotency.Begun, b.remind("b", "A2"))
	b.complete("b", "A2", failed("no disk"))
	requireCode(t, idempotency.Replayed, b.remind("a", "A1"))
	b.c.Record = before
	requireCode(t, idempotency.Completed, b.complete("b", "A2", succeeded("r-2")))
	requireCode(t, idempotency.NotOwner, b.complete("a", "A1", failed("no disk")))
	require.Equal(t, "r-2", b.begin("a", "A3").Record.Ref)
}
