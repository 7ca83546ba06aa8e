package ability_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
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

func abilitiesOfRelease04() []string {
	return slices.DeleteFunc(ability.List(), func(name string) bool { return name == string(ability.RequestOptions) })
}

func TestRequestOptions_AreNeverIgnoredInSilence(t *testing.T) {
	t.Parallel()
	for _, request := range requestsWithOptions(9999, 999) {
		require.ErrorContains(t, ability.Receive(ability.Authority, request), "field 999 of RequestOptions; upgrade the authority")

		ability.OmitIgnorableOptions(abilitiesOfRelease04(), request)
		require.ErrorContains(t, ability.Send(ability.Authority, abilitiesOfRelease04(), ability.Needed(), request), "(request-options)")

		field := request.ProtoReflect().Descriptor().Fields().ByName("options")
		require.Less(t, int(field.Number()), 1000, "an older receiver must refuse it from a sender that checks nothing")
	}
}

func TestRequestOptions_IgnorableOnesStopNoRequest(t *testing.T) {
	t.Parallel()
	for _, request := range requestsWithOptions(9999) {
		require.NoError(t, ability.Receive(ability.Authority, request))

		before := proto.Clone(request)
		ability.OmitIgnorableOptions(ability.List(), request)
		require.True(t, proto.Equal(before, request))

		ability.OmitIgnorableOptions(abilitiesOfRelease04(), request)
		require.NoError(t, ability.Send(ability.Authority, abilitiesOfRelease04(), ability.Needed(), request))
	}
}
