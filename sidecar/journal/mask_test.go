package journal_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
)

func TestJournal_KeepsAPathUntilItsOutcomeIsKnown(t *testing.T) {
	t.Parallel()
	j := open(t, config(t))
	e := intent("a")
	e.Operation = "POST /hooks/aB3dE6gH9jK2mN5pQ8sT1vW4"
	require.NoError(t, j.Begin(t.Context(), e))

	j.Settle(e.ID, effect.Unknown, "no response", 0)
	unknown, _ := j.Get(e.ID)
	require.Equal(t, e.Operation, unknown.Operation)

	j.Reconcile(e.ID, effect.Succeeded, "it has arrived")
	settled, _ := j.Get(e.ID)
	require.Equal(t, "POST /hooks/...", settled.Operation)
}
