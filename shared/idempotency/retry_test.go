package idempotency_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/idempotency"
)

// retry asks to execute the request again if it has failed.
func (b *bench) retry(node, attempt string) idempotency.Answer {
	return b.takes(idempotency.Begin(b.facts, b.policy, b.c, idempotency.BeginRequest{Caller: caller(node), Attempt: attempt, RetryFailed: true}))
}

// afterFailure is a bench whose attempt A1 has failed.
func afterFailure() *bench {
	b := setup()
	b.begin("a", "A1")
	b.complete("a", "A1", failed("no network"))
	return b
}

func TestI7_ARetryRepeatsOnlyAFailure(t *testing.T) {
	t.Parallel()
	b := afterFailure()
	plain := b.begin("b", "A2")
	requireCode(t, idempotency.Replayed, plain)
	require.Empty(t, plain.Detail, "a retry is possible")
	requireCode(t, idempotency.Begun, b.retry("a", "A3"))
	requireCode(t, idempotency.Begun, b.retry("a", "A3"))
	requireCode(t, idempotency.Running, b.retry("b", "A4"))
	require.Len(t, b.audit, 1)
	require.Equal(t, "idempotency-retried", b.audit[0].Action)
	b.complete("a", "A3", failed("no network"))
	requireCode(t, idempotency.Replayed, b.retry("a", "A3"))
	requireCode(t, idempotency.Begun, b.retry("b", "A5"))
	b.complete("b", "A5", succeeded("r-1"))
	requireCode(t, idempotency.Replayed, b.retry("a", "A6"))

	b = afterFailure()
	requireCode(t, idempotency.Begun, b.retry("a", "A2"))
	b.lose()
	requireCode(t, idempotency.IsUnknown, b.retry("b", "A3"))
}

func TestAPolicyCanForbidRetries(t *testing.T) {
	t.Parallel()
	b := afterFailure()
	b.policy.ForbidRetry = true
	a := b.retry("b", "A2")
	requireCode(t, idempotency.Replayed, a)
	require.Contains(t, a.Detail, "forbids retries")
	b = afterFailure()
	b.policy.OnDuplicate = idempotency.Reject
	requireCode(t, idempotency.IsDuplicate, b.retry("b", "A2"))
}

// The authority has lost the beginning of a retry, and still has the failure before it.
func TestFC51_ARetryThatRunsIsNotBegunAgainAfterACut(t *testing.T) {
	t.Parallel()
	b := afterFailure()
	requireCode(t, idempotency.Begun, b.takes(idempotency.Begin(b.facts, b.policy, b.c, idempotency.BeginRequest{Caller: caller("a"), Attempt: "A2", Running: true})))
	requireCode(t, idempotency.Running, b.retry("b", "A3"))
}
