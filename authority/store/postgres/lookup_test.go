package postgres_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
	"github.com/forgeyard/concurrency/shared/transport/lookup/lookuptest"
)

func TestStore_ConnectsWhileTheNameServerIsSilent(t *testing.T) {
	url := strings.Replace(pgtest.Migrated(t, postgres.Migrate), "127.0.0.1", "db.example", 1)
	names := lookuptest.Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := postgres.Open(ctx, postgres.Config{URL: url + "&pool_max_conn_lifetime=100ms", MaxTTL: time.Hour})
	require.NoError(t, err)
	defer s.Close()

	names.Silence()
	listening, stopListening := context.WithCancel(ctx)
	defer stopListening()
	isListening := false
	err = s.Notices("").Listen(listening, func() {
		isListening = true
		stopListening()
	}, nil)
	require.True(t, isListening, err)

	// The late lookup has taken longer than a pooled connection lives, so this needs a new one.
	_, err = s.AuthorityID(ctx)
	require.NoError(t, err)
}
