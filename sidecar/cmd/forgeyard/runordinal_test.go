package main

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// failingRelease is a sidecar whose releases fail. With stores, one that does not wait for the authority works.
type failingRelease struct {
	replayed
	stores bool
}

// Release implements pb.LocalServiceServer.
func (s failingRelease) Release(_ context.Context, r *pb.LocalReleaseRequest) (*pb.HoldEvent, error) {
	if s.stores && r.GetNoWait() && r.GetSucceeded() {
		return &pb.HoldEvent{State: string(ownership.Releasing)}, nil
	}
	return nil, status.Error(codes.Internal, "no confirmation")
}

func TestFC38_Run_SucceedsOnlyIfTheSidecarHasStoredTheOrdinal(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		flags  []string
		stores bool
		code   int
		says   string
	}{
		"not stored":       {[]string{"--ordinal", "42"}, false, 116, "the command has succeeded, but ordinal 42 may not be recorded"},
		"stored":           {[]string{"--ordinal", "42"}, true, 0, "no confirmation"},
		"nothing to store": {nil, false, 0, "no confirmation"},
	} {
		sidecar := failingRelease{replayed{events: make(chan *pb.HoldEvent, 1)}, tc.stores}
		sidecar.events <- owned(time.Hour)
		code, line := startRun(t, serveLocal(t, sidecar), lockOnly(tc.flags...), "true").end()
		require.Equal(t, tc.code, code, "%s: %s", name, line)
		require.Contains(t, line, tc.says, name)
	}
}

func TestFC38_Release_FailsForASuccessWithoutALease(t *testing.T) {
	t.Parallel()
	j := newSteps(t, sidecartest.Start(t, slow()))
	_, said := j.step(cli.ExitLost, `"$FY" release --lineage job-7 --succeeded`)
	require.Contains(t, said, "no ordinal is recorded")
}
