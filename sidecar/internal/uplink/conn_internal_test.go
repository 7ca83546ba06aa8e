package uplink

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// TestLongTextsOfSomeCallersEndNoStream: the authority takes messages of 2 MiB, and the stream
// carries the heartbeats of everybody on the node.
func TestLongTextsOfSomeCallersEndNoStream(t *testing.T) {
	t.Parallel()
	frame := func(seq uint64, text int) *pb.UpFrame {
		return &pb.UpFrame{Seq: seq, Body: &pb.UpFrame_Command{Command: &pb.Command{CommandId: strings.Repeat("x", text)}}}
	}
	out := make(chan *pb.UpFrame, maxBatch)
	for n := range 24 {
		out <- frame(uint64(n+2), []int{900_000, 20}[n%2])
	}
	var seen []uint64
	for next := frame(1, 900_000); next != nil; {
		var batch []*pb.UpFrame
		batch, next = gather(next, out)
		require.Less(t, proto.Size(&pb.OpenRequest{Frames: batch}), 2<<20)
		for _, f := range batch {
			seen = append(seen, f.GetSeq())
		}
	}
	require.Len(t, seen, 25)
	require.IsIncreasing(t, seen)
	for n := range maxBatch {
		out <- frame(uint64(n), 20)
	}
	batch, next := gather(frame(0, 20), out)
	require.Len(t, batch, maxBatch, "short ones go together")
	require.Nil(t, next)
}
