package policy_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/policy"
)

func TestOperationsTreatTheirKeysByTheLaterRule(t *testing.T) {
	t.Parallel()
	yes, no := true, false
	c := policy.Config{Operations: []policy.OperationRule{
		{Match: "acme/*", Retention: time.Hour, RetryFailed: &yes},
		{Match: "acme/release.*", OnDuplicate: idempotency.Reject, RetryFailed: &no},
	}}
	require.Empty(t, c.Problems())
	require.Equal(t, idempotency.DefaultPolicy(), c.Operation("umbrella", "release.publish"))
	require.Equal(t, idempotency.Policy{Retention: time.Hour, RetryFailed: true, OnDuplicate: idempotency.Attach}, c.Operation("acme", "deploy"))
	require.Equal(t, idempotency.Policy{Retention: time.Hour, OnDuplicate: idempotency.Reject, ForbidRetry: true}, c.Operation("acme", "release.publish"))
}

func TestWrongOperationRulesAreNamedWithTheirPath(t *testing.T) {
	t.Parallel()
	err := policy.Config{Operations: []policy.OperationRule{
		{Match: "deploy", Retention: time.Second, OnDuplicate: "ignore"}, {Match: "acme/deploy", Retention: -time.Hour},
	}}.Validate()
	for _, text := range []string{
		`policy.operations[0].match: "deploy": must read tenant/operation`, "policy.operations[0].retention: 1s: must be 1m0s to 9600h0m0s",
		`policy.operations[0].on_duplicate: "ignore": must be attach or reject`, "policy.operations[1].retention: -1h0m0s",
	} {
		require.ErrorContains(t, err, text)
	}
}
