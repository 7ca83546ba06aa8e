package main

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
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
		note, period, _ := strings.Cut(errOut, "forgeyard: planned")
		require.Equal(t, want, note)
		require.Contains(t, period, "until Saturday 2030-01-05")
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

// joinable is an authority that sends an endpoint with each join token.
type joinable struct {
	scripted
	endpoint *pb.JoinEndpoint
}

func (j joinable) CreateJoinToken(context.Context, *pb.CreateJoinTokenRequest) (*pb.CreateJoinTokenResponse, error) {
	return &pb.CreateJoinTokenResponse{Token: "s3cret", Endpoint: j.endpoint}, nil
}

func TestTokenCreate_PrintsAJoinLine(t *testing.T) {
	t.Parallel()
	for want, e := range map[string]*pb.JoinEndpoint{
		"a.example,2001:db8::7":       {Hosts: []string{"a.example", "2001:db8::7"}, NodePort: 7400, OperatorPort: 7401},
		"localhost --ports 8400,8401": {NodePort: 8400, OperatorPort: 8401},
		"'a;b'":                       {Hosts: []string{"a;b"}, NodePort: 7400, OperatorPort: 7401},
	} {
		e.CaFingerprint = "sha256:ab"
		create := []string{"token", "create", "--tenant", "acme", "--config", serveService(t, joinable{endpoint: e})}
		code, out, errOut := forgeyard(t, append(create, "--join-line")...)
		require.Zero(t, code, errOut)
		require.Equal(t, "echo s3cret | forgeyard-sidecar init --authority "+want+" --ca-fingerprint sha256:ab --provider all='connect://*' --start\n", out)
		require.Equal(t, len(e.GetHosts()) == 0, errOut != "", errOut)

		_, out, errOut = forgeyard(t, create...)
		require.Equal(t, "s3cret\n", out+errOut)
	}
}

func TestTokenCreate_PrintsNoLineThatCannotWork(t *testing.T) {
	t.Parallel()
	for want, e := range map[string]*pb.JoinEndpoint{"does not have the CA": {NodePort: 7400}} {
		code, out, errOut := forgeyard(t, "token", "create", "--tenant", "acme", "--join-line", "--config", serveService(t, joinable{endpoint: e}))
		require.Equal(t, 1, code)
		require.Empty(t, out)
		require.Contains(t, errOut, want)
	}
}
