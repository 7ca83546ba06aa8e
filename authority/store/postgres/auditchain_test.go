package postgres_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestNoLineIsSettledBeforeTheEarlierNumbersAre(t *testing.T) {
	t.Parallel()
	for end, want := range map[string][]string{"COMMIT": {"first", "slow", "fast"}, "ROLLBACK": {"first", "fast"}} {
		url := newMigratedDatabase(t)
		s := open(t, url)
		settled := func() (actions []string) {
			lines, err := s.SettledAudit(t.Context(), 0, 10)
			require.NoError(t, err)
			for _, l := range lines {
				actions = append(actions, l.Action)
			}
			return actions
		}
		slow, err := pgx.Connect(t.Context(), url)
		require.NoError(t, err)
		t.Cleanup(func() { slow.Close(context.Background()) })

		require.NoError(t, s.Record(t.Context(), lease.Audit{Action: "first"}))
		_, err = slow.Exec(t.Context(), `BEGIN; INSERT INTO audit (at, actor, action, scope, lease, node, epoch, reason) VALUES (now(), '', 'slow', '', '', '', 0, '')`)
		require.NoError(t, err)
		require.NoError(t, s.Record(t.Context(), lease.Audit{Action: "fast"}))
		require.Equal(t, []string{"first"}, settled())

		_, err = slow.Exec(t.Context(), end)
		require.NoError(t, err)
		require.Equal(t, want, settled(), end)
	}
}
