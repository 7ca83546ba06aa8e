package main

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// closedAudit is an authority that lets nobody read its audit log.
type closedAudit struct{ scripted }

func (closedAudit) ListAudit(context.Context, *pb.ListAuditRequest) (*pb.ListAuditResponse, error) {
	return nil, status.Error(codes.PermissionDenied, "oncall-1 lacks a role")
}

func TestARefusedAuditWithoutAFilterNamesTheCommandForScopes(t *testing.T) {
	t.Parallel()
	config := serveService(t, closedAudit{})
	code, _, said := forgeyard(t, "concurrency", "audit", "--config", config)
	require.Equal(t, cli.ExitRefused, code)
	require.Regexp(t, `oncall-1 lacks a role.*forgeyard audit '\*'`, said)

	code, _, said = forgeyard(t, "concurrency", "audit", "--config", config, prod)
	require.Equal(t, cli.ExitRefused, code)
	require.NotContains(t, said, "audit '*'")
}
