package rpc_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/sites"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestADecisionAtASiteThatHasNotLookedYetIsToBeRepeated(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.sites = sites.New(b.core, sites.Config{Name: "east", Live: time.Minute})
	b.serveOperators()
	_, err := pb.NewSiteServiceClient(b.dialOperatorAPI("admin")).RemoveSite(t.Context(), &pb.RemoveSiteRequest{Name: "west"})
	st := status.Convert(err)
	require.Equal(t, codes.Unavailable, st.Code(), "%v", err)
	require.Len(t, st.Details(), 1)
	require.Equal(t, "site-waits", st.Details()[0].(*pb.Answer).GetReason())

	_, problem := b.rest(http.MethodPost, "/v1/concurrency/sites/remove", "admin", map[string]string{"name": "west"})
	require.Equal(t, "site-waits", problem["reason"])
}
