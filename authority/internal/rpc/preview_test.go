package rpc_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// Field case FC-39: The effective mode came from the default and not from the request (spinnaker 3971).
// Here: The mode is fixed when the request joins the queue. The response and explain show it.
func TestFC39_PreviewTellsTheModeOfTheRequest(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r, err := b.as("reader").Preview(t.Context(), &pb.PreviewRequest{
		Scopes:    []string{"acme/workflow-group:CI", prod},
		Mode:      "reject-new",
		Operation: "publish",
	})
	require.NoError(t, err, "nobody has ever used these scopes")
	require.Equal(t, "reject-new", r.GetMode())
	require.False(t, r.GetSupersedable())
	require.Len(t, r.GetDecisions(), 2)
	for _, d := range r.GetDecisions() {
		require.Equal(t, "the request", d.GetWhy()["mode"])
		require.Equal(t, "exclusive", d.GetRequirement())
	}
	code, body := b.rest(http.MethodGet, "/v1/concurrency/preview?scopes="+prod, "reader", nil)
	require.Equal(t, http.StatusOK, code)
	require.Equal(t, "queue", body["mode"])
}

func TestI10_PreviewIsForTheCallersTenants(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, err := b.as("umbrella").Preview(t.Context(), &pb.PreviewRequest{Scopes: []string{prod}})
	require.Equal(t, codes.NotFound, status.Code(err))
	_, err = b.as("reader").Preview(t.Context(), &pb.PreviewRequest{Scopes: []string{prod}, Priority: 64})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	require.ErrorContains(t, err, "allows 0 to 63 (default of environment)")
	_, err = b.as("reader").Preview(t.Context(), &pb.PreviewRequest{})
	require.ErrorContains(t, err, "must name at least one")
}
