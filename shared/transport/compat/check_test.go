package compat_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/compat"
)

// future adds a field to a message, as a newer program would send it.
func future(m proto.Message, number protowire.Number) {
	r := m.ProtoReflect()
	r.SetUnknown(append(r.GetUnknown(), protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.VarintType), 1)...))
}

func TestARequestWithAFieldOfTheFutureIsRefused(t *testing.T) {
	t.Parallel()
	fetchAbilities := &pb.Ask{Scope: "acme/a:c"}
	set := &pb.Command{Action: &pb.Command_Acquire{Acquire: &pb.Acquire{Scope: "acme/a:b", More: []*pb.Ask{fetchAbilities}}}}
	require.NoError(t, compat.Receive(compat.Authority, set))
	future(fetchAbilities, 1000)
	require.NoError(t, compat.Receive(compat.Authority, set), "it changes no decision")
	future(fetchAbilities, 999)
	err := compat.Receive(compat.Authority, set)
	require.EqualError(t, err, "this authority is too old: it does not know field 999 of Ask; upgrade the authority")
}
