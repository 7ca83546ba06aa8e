package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestEnroll_RefusesRevokedAndSpentTokensAfterARestore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	r, stop := startDev(t, dir)
	asAdmin := grpc.PerRPCCredentials(bearer(secret(t, r.AdminTokenFile)))
	createToken := func() *pb.CreateJoinTokenResponse {
		token, err := pb.NewConcurrencyServiceClient(operatorClient(t, r)).CreateJoinToken(t.Context(), &pb.CreateJoinTokenRequest{Tenants: []string{"acme"}}, asAdmin)
		require.NoError(t, err)
		return token
	}
	revoked := createToken()
	spent := createToken()
	unused := createToken()
	require.NoError(t, stop())
	database := filepath.Join(dir, "store", "authority.db")
	backup, err := os.ReadFile(database)
	require.NoError(t, err)

	r, stop = startDev(t, dir)
	_, err = pb.NewConcurrencyServiceClient(operatorClient(t, r)).RevokeJoinToken(t.Context(), &pb.RevokeJoinTokenRequest{Fingerprint: revoked.GetFingerprint()}, asAdmin)
	require.NoError(t, err)
	_, err = enrol(t, r, spent.GetToken(), "runner-1")
	require.NoError(t, err)
	require.NoError(t, stop())
	require.NoError(t, os.WriteFile(database, backup, 0o600))

	r, stop = startDev(t, dir)
	_, err = enrol(t, r, revoked.GetToken(), "runner-2")
	require.Equal(t, codes.PermissionDenied, status.Code(err), "the revoked token")
	_, err = enrol(t, r, spent.GetToken(), "runner-3")
	require.Equal(t, codes.PermissionDenied, status.Code(err), "the spent token")
	_, err = enrol(t, r, unused.GetToken(), "runner-4")
	require.NoError(t, err)
	require.NoError(t, stop())
}
