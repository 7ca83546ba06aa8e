package main

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func keyRecord(key, state string) *pb.IdempotencyRecord {
	return &pb.IdempotencyRecord{
		Name:                &pb.IdempotencyKey{Tenant: "acme", Operation: "deploy", Subject: prod, Key: key},
		State:               state,
		Attempt:             "01JF8Z6M0000000000000000A1",
		Node:                "node-a",
		BegunAt:             at(1),
		SemanticOperationId: "sha256:7df33de4edf4991264b3fed76896579697b43017d77dbd2437df3e5567cfcb36",
	}
}

func (scripted) ListIdempotency(_ context.Context, r *pb.ListIdempotencyRequest) (*pb.ListIdempotencyResponse, error) {
	unknown := keyRecord("build-7", "unknown")
	unknown.LateState = "succeeded"
	unknown.LateRef = "web-42"
	unknown.LateAt = at(9)
	all := &pb.ListIdempotencyResponse{Records: []*pb.IdempotencyRecord{unknown}}
	if r.GetState() == "" {
		done := keyRecord("build-6", "succeeded")
		done.Ref = "web-41"
		done.EndedAt = at(2)
		done.KeepUntil = at(59)
		all.Records = append(all.Records, done)
	}
	all.Total = int32(len(all.Records))
	return all, nil
}

func (scripted) ResolveIdempotency(_ context.Context, r *pb.ResolveIdempotencyRequest) (*pb.ResolveIdempotencyResponse, error) {
	done := keyRecord("build-7", r.GetState())
	done.Attempt = r.GetAttempt()
	done.Ref = r.GetRef()
	done.Seen = r.GetSeen()
	done.Rerun = r.GetRerun()
	done.ResolvedBy = "person:ann"
	done.ResolvedAt = at(10)
	return &pb.ResolveIdempotencyResponse{Record: done}, nil
}

func TestRenderedIdempotency(t *testing.T) {
	t.Parallel()
	config := serveAuthority(t)
	for name, args := range map[string][]string{
		"idempotency.txt":         {},
		"idempotency.yaml":        {"--state", "unknown", "-o", "yaml"},
		"idempotency.json":        {"--state", "unknown", "-o", "json"},
		"idempotency-resolve.txt": {"resolve", "01JF8Z6M0000000000000000A1", "--outcome", "not-executed", "--seen", "no web-42 anywhere"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			code, out, errOut := forgeyard(t, append(append([]string{"concurrency", "idempotency"}, args...), "--config", config)...)
			require.Zero(t, code, errOut)
			golden(t, name, out)
		})
	}
	code, out, errOut := forgeyard(t, "concurrency", "idempotency", "resolve", "A1", "--outcome", "maybe", "--seen", "x", "--config", config)
	require.NotZero(t, code)
	require.Empty(t, out)
	require.Contains(t, errOut, `--outcome "maybe": must be succeeded, failed or not-executed`)
}
