package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// A version that the scope never had was read from something else. The refusal must not
// say that another holder came first.
func TestAVersionConflictSaysWhetherAnybodyWasFaster(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		has, expected epoch.Epoch
		want          string
	}{
		{0, 77, "expected_version 77: the scope has never had this epoch; the present epoch is 0"},
		{5, 6, "expected_version 6: the scope has never had this epoch; the present epoch is 5"},
		{5, 4, "expected_version 4: the scope was held again after you read this epoch; the present epoch is 5"},
		{5, 0, "expected_version 0: the scope was held again after you read this epoch; the present epoch is 5"},
		{5, 5, ""},
	} {
		b := setup(t)
		b.c.Scope.Epoch = tc.has
		b.c.Sessions["s"] = lease.Session{ID: "s", TTL: ttl}
		a := lease.Admissible(b.policy, b.c, lease.AcquireRequest{Session: "s", Purpose: lease.Work, Units: 1, Expected: &tc.expected})
		if tc.want == "" {
			require.Nil(t, a)
			continue
		}
		require.Equal(t, lease.VersionConflict, a.Reason)
		require.Equal(t, tc.want, a.Detail)
	}
}
