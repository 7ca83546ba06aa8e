package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestATypingErrorRevokesNoNode(t *testing.T) {
	t.Parallel()
	revoke := []string{"concurrency", "nodes", "revoke", "nonode", "--reason", "stolen", "--config", serveAuthority(t)}
	code, out, errOut := forgeyard(t, revoke...)
	require.Equal(t, 1, code)
	require.Empty(t, out)
	require.Contains(t, errOut, "node nonode: not found: ")
	code, out, errOut = forgeyard(t, append(revoke, "--in-advance")...)
	require.Zero(t, code, errOut)
	require.Contains(t, out, "nonode is revoked")
}

func TestAFreezeForATenantWithoutNodesIsReported(t *testing.T) {
	t.Parallel()
	config := serveAuthority(t)
	for pattern, want := range map[string]string{
		"acme/environment:prod": "",
		"acem/environment:prod": "forgeyard: acem/environment:prod: no node of the tenant acem has ever connected; check the spelling\n",
	} {
		code, _, errOut := forgeyard(t, "concurrency", "freeze", pattern, "--until", "2030-01-05", "--reason", "x", "--config", config)
		require.Zero(t, code, errOut)
		require.Equal(t, want, errOut)
	}
}

func TestAMistypedScopeIsExplainedWithTheOneThatExists(t *testing.T) {
	t.Parallel()
	config := serveAuthority(t)
	for scope, want := range map[string]string{
		"acme/environment:prdo":    "forgeyard: scope acme/environment:prdo: not found; did you mean " + prod + "?\n",
		"acme/environment:staging": "forgeyard: scope acme/environment:staging: not found\n",
	} {
		code, out, errOut := forgeyard(t, "concurrency", "explain", "--config", config, scope)
		require.Equal(t, 1, code)
		require.Empty(t, out)
		require.Equal(t, want, errOut)
	}
}

func TestReserveTakesNowAsItsStart(t *testing.T) {
	t.Parallel()
	code, out, errOut := forgeyard(t, "concurrency", "reserve", "acme/device:board-1", "--from", "now", "--for", "1h", "--config", serveAuthority(t))
	require.Zero(t, code, errOut)
	require.Contains(t, out, "acme/device:board-1")
}
