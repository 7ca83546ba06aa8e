package rpc_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/compat"
)

// withUnknownField adds a field to a message, as a program of a later version would send it.
func withUnknownField[M proto.Message](m M, number protowire.Number) M {
	m.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.VarintType), 1))
	return m
}

// What the authority does not know of a request could change whom it grants the scope to.
func TestACommandOfANewerSidecarIsRefusedAndNotHalfUnderstood(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a := b.join("node-a", "acme")
	b.advanceClock(ttl+lockDelay, a)

	command := acquireCommand(prod)
	withUnknownField(command.GetAcquire(), 77)
	got := a.command(command).GetFault()
	require.True(t, got.GetMalformed(), "it is not to be sent again")
	require.Equal(t, "upgrade-needed", got.GetReason())
	require.Equal(t, "this authority is too old: it does not know field 77 of Acquire; upgrade the authority", got.GetMessage())
	require.Empty(t, a.fetch().GetLeases())

	granted := acquireCommand(prod)
	withUnknownField(granted.GetAcquire(), 1077)
	held := a.command(granted).GetAnswer()
	require.Equal(t, "acquired", held.GetCode(), "that field changes no decision")

	_, err := a.requestSignedToken(withUnknownField(ref(held), 81))
	require.ErrorContains(t, err, "field 81 of LeaseRef")

	release := &pb.Release{Lease: ref(held), Why: "released", Left: []*pb.Effect{withUnknownField(&pb.Effect{}, 78)}}
	got = a.command(&pb.Command{Action: &pb.Command_Release{Release: release}}).GetFault()
	require.Contains(t, got.GetMessage(), "field 78 of Effect")

	got = a.command(withUnknownField(&pb.Command{}, 79)).GetFault()
	require.Contains(t, got.GetMessage(), "field 79 of Command", "an action of a later version")
	got = a.roundTrip(withUnknownField(&pb.UpFrame{}, 80)).GetFault()
	require.Contains(t, got.GetMessage(), "field 80 of UpFrame", "a question of a later version")
}

// A refused heartbeat or set would end every lease of the node.
func TestANewerSidecarKeepsItsLeases(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a := b.connect("node-a", "acme")
	got := a.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Register{Register: withUnknownField(a.registerFrame(), 77)}}).GetRegistered()
	require.Equal(t, "registered", got.GetCode())
	require.Equal(t, compat.List(), got.GetAbilities())
	a.session = got.GetSession()
	beat := withUnknownField(&pb.Heartbeat{Session: a.session, Nonce: a.nonce}, 77)
	require.Equal(t, "renewed", a.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Heartbeat{Heartbeat: beat}}).GetHeartbeat().GetCode())
	fetch := withUnknownField(&pb.FetchSet{Session: a.session, Nonce: a.nonce}, 77)
	require.Equal(t, "done", a.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_FetchSet{FetchSet: fetch}}).GetSet().GetCode())
}

func TestWithoutACommonProtocolTheSideToUpgradeIsNamed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for name, c := range map[string]struct {
		least, most uint32
		want        string
	}{
		"a newer sidecar": {3, 4, "no common version of the protocol: the sidecar speaks 3 to 4, the authority 1 to 2; upgrade the authority"},
		"an older one":    {0, 0, "no common version of the protocol: the sidecar speaks 0 to 0, the authority 1 to 2; upgrade the sidecar"},
	} {
		a := b.connect("node-a", "acme")
		r := a.registerFrame()
		r.ProtocolMin, r.ProtocolMax = c.least, c.most
		a.send(&pb.UpFrame{Body: &pb.UpFrame_Register{Register: r}})
		_, err := a.stream.Recv()
		require.Equal(t, codes.FailedPrecondition, status.Code(err), name)
		require.Equal(t, c.want, status.Convert(err).Message(), name)
	}
}

func TestADecisionOfANewerCommandLineIsRefused(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.join("node-a", "acme")
	admin := b.as("admin")
	st, err := admin.GetStatus(t.Context(), &pb.GetStatusRequest{})
	require.NoError(t, err)
	require.Equal(t, compat.List(), st.GetAbilities())
	_, err = admin.RevokeNode(t.Context(), withUnknownField(&pb.RevokeNodeRequest{Node: "node-a", Reason: "stolen"}, 77))
	require.Equal(t, codes.FailedPrecondition, status.Code(err))
	require.ErrorContains(t, err, "field 77 of RevokeNodeRequest; upgrade the authority")
	require.Equal(t, "upgrade-needed", status.Convert(err).Details()[0].(*pb.Answer).GetReason())
}
