//go:build linux

package confine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

func TestQuickCheck_LeavesTheVerdictToCheckUnderASecurityPolicy(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	for label, passes := range map[string]bool{
		"":                                 true,
		"unconfined":                       true,
		"forgeyard (unconfined)":           true,
		"forgeyard (enforce)":              false,
		"forgeyard (complain)":             false,
		"forgeyard//&runner (mixed)":       false,
		"system_u:system_r:container_t:s0": false,
	} {
		m := machine{read: func(string) string { return label }}
		require.Equal(t, passes, m.passesQuickCheck("/bin/true"), label)
	}
}

func TestQuickCheck_FailsUnlessTheSupervisorSucceeds(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	m := machine{read: func(string) string { return "" }}
	require.False(t, m.passesQuickCheck("/bin/false"))
	require.False(t, m.passesQuickCheck("/missing"))
}
