package rpc_test

import (
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestStreamRules(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for name, tc := range map[string]struct {
		first *pb.UpFrame
		code  codes.Code
		text  string
	}{
		"first frame must register": {
			&pb.UpFrame{Seq: 1, Body: &pb.UpFrame_Heartbeat{Heartbeat: &pb.Heartbeat{}}}, codes.FailedPrecondition, "must be register"},
		"seq zero": {&pb.UpFrame{Body: &pb.UpFrame_Register{Register: &pb.Register{}}}, codes.InvalidArgument, "seq"},
		"protocol": {
			&pb.UpFrame{Seq: 1, Body: &pb.UpFrame_Register{Register: &pb.Register{ProtocolMin: 7, ProtocolMax: 9}}},
			codes.FailedPrecondition, "upgrade the authority"},
	} {
		t.Run(name, func(t *testing.T) {
			s := b.connect("node-"+strings.ToLower(ulid.Make().String()[20:]), "acme")
			require.NoError(t, s.stream.Send(&pb.OpenRequest{Frames: []*pb.UpFrame{tc.first}}))
			_, err := s.stream.Recv()
			require.Equal(t, tc.code, status.Code(err), "%v", err)
			require.ErrorContains(t, err, tc.text)
		})
	}
	a, other := b.join("node-a", "acme"), b.join("node-b", "acme")
	for _, f := range []*pb.UpFrame{
		{Body: &pb.UpFrame_Heartbeat{Heartbeat: &pb.Heartbeat{Session: other.session, Nonce: other.nonce}}},
		{Body: &pb.UpFrame_Heartbeat{Heartbeat: &pb.Heartbeat{Session: a.session, Nonce: "another"}}},
		{Body: &pb.UpFrame_FetchSet{FetchSet: &pb.FetchSet{Session: other.session, Nonce: other.nonce}}},
		{Body: &pb.UpFrame_Command{Command: &pb.Command{Session: other.session, Nonce: other.nonce, CommandId: ulid.Make().String()}}},
		{},
	} {
		require.NotEmpty(t, a.roundTrip(f).GetFault().GetMessage(), "%v", f)
	}
}

func TestAnOversizeMessageEndsTheStream(t *testing.T) {
	t.Parallel()
	a := setup(t).join("node-a", "acme")
	beat := &pb.Heartbeat{Session: a.session, Nonce: strings.Repeat("x", 2<<20)}
	go a.stream.Send(&pb.OpenRequest{Frames: []*pb.UpFrame{{Seq: 2, Body: &pb.UpFrame_Heartbeat{Heartbeat: beat}}}}) // blocks: the body is not read
	_, err := a.stream.Recv()
	require.Equal(t, codes.ResourceExhausted, status.Code(err), "%v", err)
}

func TestBadInputNamesFieldAndValue(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a := b.join("node-a", "acme")
	change := func(f func(*pb.Command)) *pb.Command {
		c := acquireCommand(prod)
		f(c)
		return c
	}
	for want, c := range map[string]*pb.Command{
		`scope "prod": scope must read tenant/kind:name`:                                         acquireCommand("prod"),
		`scope "acme/planet:prod": kind must be one of`:                                          acquireCommand("acme/planet:prod"),
		`command_id "nonsense": must be a ULID`:                                                  change(func(c *pb.Command) { c.CommandId = "nonsense" }),
		`lease_id "x": must be a ULID`:                                                           change(func(c *pb.Command) { c.GetAcquire().LeaseId = "x" }),
		`holder.kind "dog": must be one of`:                                                      change(func(c *pb.Command) { c.GetAcquire().Holder.Kind = "dog" }),
		`holder.id "": enter a text of at most 200 bytes`:                                        change(func(c *pb.Command) { c.GetAcquire().Holder.Id = "" }),
		`holder.id "a\x00b": must not have control characters`:                                   change(func(c *pb.Command) { c.GetAcquire().Holder.Id = "a\x00b" }),
		`holder.id "a\u202eb": must not have characters that end a line or change its direction`: change(func(c *pb.Command) { c.GetAcquire().Holder.Id = "a\u202eb" }),
		`holder.id "a\u2028b": must not have characters that end a line or change its direction`: change(func(c *pb.Command) { c.GetAcquire().Holder.Id = "a\u2028b" }),
		`holder.id "a\nb": must be one line without tabs`:                                        change(func(c *pb.Command) { c.GetAcquire().Holder.Id = "a\nb" }),
		`lineage "\x1b[31mred": must not have control characters`:                                change(func(c *pb.Command) { c.GetAcquire().Lineage = "\x1b[31mred" }),
		`override_freeze "why\x00": must not have control characters`:                            change(func(c *pb.Command) { c.GetAcquire().OverrideFreeze = "why\x00" }),
		`purpose "fun": must be work`:                                                            change(func(c *pb.Command) { c.GetAcquire().Purpose = "fun" }),
		`why "boredom": must be released`: {Action: &pb.Command_Release{Release: &pb.Release{
			Lease: &pb.LeaseRef{Scope: prod},
			Why:   "boredom",
		}}},
	} {
		require.Contains(t, a.command(c).GetFault().GetMessage(), want)
	}
	old := change(func(c *pb.Command) {
		c.CommandId = ulid.MustNew(ulid.Timestamp(b.clock.Now().Add(-25*time.Hour)), ulid.DefaultEntropy()).String()
	})
	require.Equal(t, "command-too-old", a.command(old).GetAnswer().GetReason())

	low := b.connect("node-low", "acme")
	frame := low.registerFrame()
	frame.Ttl = durationpb.New(time.Second)
	got := low.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Register{Register: frame}}).GetRegistered()
	require.Equal(t, "ttl-out-of-bounds", got.GetReason())
	require.Contains(t, got.GetDetail(), "session ttl 1s: must be 2s to 30s with this authority")
}
