package rpc_test

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/rpc/operatorapi"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/signed"
)

func (s *sidecar) requestSignedToken(r *pb.LeaseRef) (*pb.VouchResponse, error) {
	s.t.Helper()
	return pb.NewSessionServiceClient(s.conn()).Vouch(s.t.Context(), &pb.VouchRequest{Lease: r})
}

// keys are what anybody gets from the operator API, without a token.
func (b *bench) keys() signed.Keys {
	b.t.Helper()
	resp, err := b.http().Get("https://" + b.operatorAddr + operatorapi.KeysPath)
	require.NoError(b.t, err)
	defer resp.Body.Close()
	require.Equal(b.t, http.StatusOK, resp.StatusCode)
	text, err := io.ReadAll(resp.Body)
	require.NoError(b.t, err)
	keys, err := signed.ParseKeys(text)
	require.NoError(b.t, err)
	return keys
}

func TestI3_AnAuthoritySignsWhatANodeHoldsAndNothingElse(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a := b.join("node-a", "acme")
	other := b.join("node-b", "acme")
	foreign := b.join("node-f", "beta")
	held := a.hold(prod)
	got, err := a.requestSignedToken(ref(held))
	require.NoError(t, err)
	require.Equal(t, time.Hour, got.GetValidFor().AsDuration())
	g, err := b.keys().Verify(b.clock.Now(), got.GetToken())
	require.NoError(t, err)
	require.NoError(t, g.Covers([]guard.Key{{Scope: g.Scope}}, guard.Mark{Epoch: g.Epoch, Lease: held.GetLease().GetId()}))
	require.Equal(t, []string{prod, "node-a", b.sealer.Authority}, []string{g.Scope.String(), g.Node, g.Authority})
	require.EqualValues(t, held.GetEpoch(), g.Epoch)

	guessed := ref(held)
	guessed.Epoch++
	for name, refused := range map[string]func() error{
		"another node's lease": func() error { _, err := other.requestSignedToken(ref(held)); return err },
		"a foreign tenant's":   func() error { _, err := foreign.requestSignedToken(ref(held)); return err },
		"a higher epoch":       func() error { _, err := a.requestSignedToken(guessed); return err },
		"not claimed yet":      func() error { _, err := a.requestSignedToken(ref(a.acquire("acme/environment:free-1"))); return err },
	} {
		require.Equal(t, codes.NotFound, status.Code(refused()), name)
	}
	released := a.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(held), Why: "released"}}})
	require.Equal(t, "done", released.GetAnswer().GetCode())
	_, err = a.requestSignedToken(ref(held))
	require.Equal(t, codes.NotFound, status.Code(err), "it ended")
}
