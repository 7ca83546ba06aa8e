package rpc_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/rpc/operatorapi"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestADecisionAtASiteThatHasNotLookedYetIsToBeRepeated(t *testing.T) {
	t.Parallel()
	b := setup(t)
	server := &operatorapi.SiteService{Service: sites.New(b.core, sites.Config{Name: "east", Live: time.Minute})}
	ctx := access.WithOperator(t.Context(), access.Operator{Name: "admin", Roles: []access.Role{access.Admin}, Tenants: []string{"*"}})
	_, err := server.RemoveSite(ctx, &pb.RemoveSiteRequest{Name: "west"})
	st := status.Convert(err)
	require.Equal(t, codes.Unavailable, st.Code(), "%v", err)
	require.Len(t, st.Details(), 1)
	require.Equal(t, "site-waits", st.Details()[0].(*pb.Answer).GetReason())
}
