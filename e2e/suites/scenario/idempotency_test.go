package scenario_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/shared/transport/tunnel"
)

// rawSession is a node that asks before it executes a request. It sends no heartbeats: its
// session is as long as the test needs it.
type rawSession struct {
	t       *testing.T
	tunnel  *tunnel.Tunnel
	stream  grpc.BidiStreamingClient[pb.OpenRequest, pb.OpenResponse]
	seq     uint64
	session string
	nonce   string
}

func (b *bench) newRawSession(node string) *rawSession {
	b.t.Helper()
	certFile, keyFile, err := b.Authority.Certify(node, b.t.TempDir())
	require.NoError(b.t, err)
	cert, err := tls.LoadX509KeyPair(certFile, keyFile)
	require.NoError(b.t, err)
	ca, err := identity.LoadPool(b.Authority.CA)
	require.NoError(b.t, err)
	a := &rawSession{t: b.t, nonce: ulid.Make().String()}
	a.tunnel, err = tunnel.Dial(b.t.Context(), b.Authority.Nodes, identity.ClientTLS(&cert, ca, "localhost"), tunnel.Options{})
	require.NoError(b.t, err)
	b.t.Cleanup(func() { a.tunnel.Close() })
	cc, err := a.tunnel.ClientConn()
	require.NoError(b.t, err)
	b.t.Cleanup(func() { cc.Close() })
	a.stream, err = pb.NewSessionServiceClient(cc).Open(context.Background())
	require.NoError(b.t, err)
	got := a.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Register{Register: &pb.Register{
		ProtocolMin: 1,
		ProtocolMax: 1,
		Nonce:       a.nonce,
		BootId:      "boot-" + node,
		Ttl:         durationpb.New(15 * time.Second),
		CommandId:   ulid.Make().String(),
	}}})
	require.Equal(b.t, "registered", got.GetRegistered().GetCode(), "%v", got)
	a.session = got.GetRegistered().GetSession()
	return a
}

func (a *rawSession) roundTrip(f *pb.UpFrame) *pb.DownFrame {
	a.t.Helper()
	a.seq++
	f.Seq = a.seq
	require.NoError(a.t, a.stream.Send(&pb.OpenRequest{Frames: []*pb.UpFrame{f}}))
	m, err := a.stream.Recv()
	require.NoError(a.t, err)
	require.Len(a.t, m.GetFrames(), 1)
	return m.GetFrames()[0]
}

// beginRequest asks to execute one request, the same for every node.
func (a *rawSession) beginRequest() *pb.IdempotencyAnswer {
	a.t.Helper()
	got := a.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Idempotency{Idempotency: &pb.IdempotencyRequest{
		Session: a.session,
		Nonce:   a.nonce,
		Name:    &pb.IdempotencyKey{Tenant: "acme", Operation: "deploy", Subject: "acme/environment:prod", Key: "build-7"},
		Digest:  idempotency.Request{Method: "POST", Path: "/deployments", Type: "application/json", Body: []byte(`{"app":"web"}`)}.Digest().String(),
		Action:  &pb.IdempotencyRequest_Begin{Begin: &pb.BeginAttempt{Attempt: ulid.Make().String()}},
	}}})
	require.Nil(a.t, got.GetFault(), "%v", got.GetFault())
	return got.GetIdempotency()
}

// TestFC66_AKeyGoesFromTheNodeToThePersonAndBack: the node is lost while it executes,
// nobody repeats the request, a person says that nothing has happened.
func TestFC66_AKeyGoesFromTheNodeToThePersonAndBack(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"sqlite", "postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			b := startBench(t, store)
			list := func(state string) []*pb.IdempotencyRecord {
				out := &pb.ListIdempotencyResponse{}
				require.NoError(t, protojson.Unmarshal([]byte(b.MustRun("concurrency", "idempotency", "--state", state, "-o", "json")), out))
				return out.GetRecords()
			}
			lost := b.newRawSession("node-a")
			began := lost.beginRequest()
			require.Equal(t, "begun", began.GetCode(), began.GetDetail())
			require.Equal(t, "running", b.newRawSession("node-b").beginRequest().GetCode())
			running := list("in-progress")
			require.Len(t, running, 1)
			require.Equal(t, began.GetRecord().GetAttempt(), running[0].GetAttempt())
			require.Regexp(t, "^sha256:[0-9a-f]{64}$", running[0].GetSemanticOperationId())

			lost.tunnel.Close()
			said := "running"
			for n := 1; said == "running"; n++ { // an authority that was paused gives the lost node its time anew
				require.Eventually(t, func() bool { return len(list("unknown")) == 1 }, time.Minute, 200*time.Millisecond)
				said = b.newRawSession(fmt.Sprint("node-c", n)).beginRequest().GetCode()
			}
			require.Equal(t, "unknown", said)
			b.MustRun("concurrency", "idempotency", "resolve", began.GetRecord().GetAttempt(), "--outcome", "not-executed", "--seen", "nothing was deployed")
			require.Equal(t, "begun", b.newRawSession("node-d").beginRequest().GetCode())
			require.Contains(t, b.MustRun("concurrency", "idempotency"), "in-progress")
		})
	}
}
