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
	var long, short []*pb.UpFrame
	for n := range 25 {
		long = append(long, frame(uint64(n), []int{900_000, 20}[n%2]))
	}
	for n := range 2 * maxBatch {
		short = append(short, frame(uint64(n), 20))
	}
	for rest := long; len(rest) > 0; rest = rest[countFramesInMessage(rest):] {
		require.Positive(t, countFramesInMessage(rest))
		require.Less(t, proto.Size(&pb.OpenRequest{Frames: rest[:countFramesInMessage(rest)]}), 2<<20)
	}
	require.Equal(t, maxBatch, countFramesInMessage(short), "short ones go together")
}
