package client

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestRecordKeepResult_NamesTheScopesThatAreStillKept(t *testing.T) {
	h := &Hold{request: &pb.HoldRequest{KeepFor: durationpb.New(time.Hour)}}
	last := &pb.HoldEvent{
		Scope:  "acme/environment:shop",
		Reason: "not-kept",
		Detail: "an outcome is unknown",
		More:   []*pb.HoldEvent{{Scope: "acme/environment:cart", Reason: "kept"}},
	}

	err := h.recordKeepResult(&pb.LocalReleaseRequest{Succeeded: true}, last)

	require.ErrorContains(t, err, "acme/environment:shop is not kept: an outcome is unknown. Still kept: acme/environment:cart.")
	require.Zero(t, h.KeptUntil())
}
