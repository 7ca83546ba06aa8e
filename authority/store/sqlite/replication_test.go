package sqlite_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/sqlite"
)

func TestOrdinalsAndKeysOfAnOlderFileAreListedAsChanges(t *testing.T) {
	t.Parallel()
	const beforeReplication = 20
	cfg := createOlderFile(t, beforeReplication, `
		INSERT INTO scope (id, name, epoch, state, reason, ordinal) VALUES (zeroblob(32), 'acme/environment:prod', 1, 'open', '', 42), (randomblob(32), 'acme/environment:test', 1, 'open', '', 0);
		INSERT INTO idempotency (id, tenant, operation, state, attempt, session, begun_at, keep_until, body)
		VALUES (randomblob(32), '', '', 'succeeded', '', '', 1, 1, '{"state":"succeeded"}'), (randomblob(32), '', '', 'unknown', '', '', 1, 0, '{"state":"unknown"}')`)

	s, err := sqlite.Open(t.Context(), cfg)
	require.NoError(t, err)
	defer s.Close()
	page, err := s.ChangesAfter(t.Context(), 0, 10)
	require.NoError(t, err)
	require.Len(t, page.Changes, 2)
	require.EqualValues(t, 42, page.Changes[0].Ordinal)
	require.EqualValues(t, "succeeded", page.Changes[1].Key.State)
}
