package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// rolledBack is an authority with one rollback. It passes on each request for leases.
type rolledBack struct {
	crowded
	requests chan *pb.ListLeasesRequest
}

func (s rolledBack) ListLeases(_ context.Context, r *pb.ListLeasesRequest) (*pb.ListLeasesResponse, error) {
	s.requests <- r
	l := &pb.Lease{Scope: "acme/environment:prod", State: "ended", Ordinal: new(uint64(41)), Marks: map[string]string{"operation": "rollback"}}
	return &pb.ListLeasesResponse{Leases: []*pb.LeaseRow{{Lease: l}}}, nil
}

func TestLeases_ListAPeriodWithOrdinalAndOperation(t *testing.T) {
	t.Parallel()
	authority := rolledBack{requests: make(chan *pb.ListLeasesRequest, 1)}
	config := serveService(t, authority)
	code, out, errOut := forgeyard(t, "leases", "--since", "2026-01-02 18:00 UTC", "--until", "2026-01-03 08:00 UTC", "--config", config)
	require.Zero(t, code, errOut)

	r := <-authority.requests
	require.True(t, r.GetEnded())
	require.Equal(t, time.Date(2026, 1, 2, 18, 0, 0, 0, time.UTC), r.GetSince().AsTime())
	require.Equal(t, time.Date(2026, 1, 3, 8, 0, 0, 0, time.UTC), r.GetUntil().AsTime())
	lines := strings.Split(out, "\n")
	require.Regexp(t, `SHARED +ORDINAL +OPERATION$`, lines[0])
	require.Regexp(t, ` 41 +rollback$`, lines[1])
}

func TestLeases_RefuseAMalformedTime(t *testing.T) {
	t.Parallel()
	code, _, errOut := forgeyard(t, "leases", "--ended", "--since", "banana", "--config", serveService(t, crowded{}))
	require.Equal(t, cli.ExitUsage, code)
	require.Contains(t, errOut, "--since")
}
