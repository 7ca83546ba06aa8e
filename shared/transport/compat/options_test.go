package compat_test

import (
	"github.com/forgeyard/concurrency/shared/transport/compat"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"testing"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// requestsWithOptions returns a request for each place that can have options, with options of these numbers.
func requestsWithOptions(numbers ...protowire.Number) []proto.Message {
	var unknown []byte
	for _, number := range numbers {
		unknown = protowire.AppendVarint(protowire.AppendTag(unknown, number, protowire.VarintType), 1)
	}
	options := &pb.RequestOptions{}
	options.ProtoReflect().SetUnknown(unknown)
	return []proto.Message{
		&pb.HoldRequest{Options: options},
		&pb.HoldRequest{CheckFor: &pb.HoldRequest{Options: options}},
		&pb.Acquire{Options: options},
		&pb.Acquire{CheckFor: &pb.Acquire{Options: options}},
	}
}

func TestReceive_IgnoresNoOptionInSilence(t *testing.T) {
	t.Parallel()
	const decisive, ignorable = 999, 1999
	for _, request := range requestsWithOptions(ignorable) {
		require.NoError(t, compat.Receive(compat.Authority, request))
	}
	for _, request := range requestsWithOptions(ignorable, decisive) {
		require.ErrorContains(t, compat.Receive(compat.Authority, request), "field 999")
	}
}
