package main

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/compat"
)

// importsABlock is a standby that has copied a blocked scope.
type importsABlock struct{ meets }

func (importsABlock) GetStatus(context.Context, *pb.GetStatusRequest) (*pb.GetStatusResponse, error) {
	return &pb.GetStatusResponse{Abilities: compat.List()}, nil
}

func (importsABlock) TakeOver(context.Context, *pb.TakeOverRequest) (*pb.TakeOverResponse, error) {
	return &pb.TakeOverResponse{
		From:             []string{"east"},
		Domains:          []*pb.Domain{{Pattern: "acme/*", Site: "west", ScopesClosed: true}},
		ClosedScopes:     []*pb.ClosedState{{Scope: "acme/environment:prod", Reason: "blocked in acme/*"}},
		ClosedScopeCount: 3,
	}, nil
}

func (importsABlock) OpenDomains(context.Context, *pb.OpenDomainsRequest) (*pb.OpenDomainsResponse, error) {
	return &pb.OpenDomainsResponse{Domains: []*pb.Domain{{Pattern: "acme/*", Site: "west"}}}, nil
}

func (importsABlock) ListBlocked(_ context.Context, r *pb.ListBlockedRequest) (*pb.ListBlockedResponse, error) {
	closed := &pb.ClosedState{Scope: "acme/environment:prod", Reason: "blocked in " + r.GetScope()}
	return &pb.ListBlockedResponse{Scopes: []*pb.ClosedState{closed}, Total: 3}, nil
}

func TestTakeOverAndOpen_NameTheScopesThatStayClosed(t *testing.T) {
	t.Parallel()
	config := serveService(t, importsABlock{})
	for _, args := range [][]string{
		{"take-over", "acme/*", "--down-since", "5m ago", "--reason", "r", "--dry-run"},
		{"take-over", "acme/*", "--down-since", "5m ago", "--reason", "r"},
		{"domains", "open", "acme/*", "--seen", "nothing"},
	} {
		code, out, said := forgeyard(t, append(args, "-c", config)...)
		require.Zero(t, code, said)
		require.Contains(t, out, "  acme/environment:prod: blocked in acme/*\n  and 2 more\n")
	}
}
