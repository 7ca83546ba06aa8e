package crowd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/tunnel"
)

// Node is one session. It asks one question at a time.
type Node struct {
	Name   string
	tunnel *tunnel.Tunnel
	conn   *grpc.ClientConn

	mu             sync.Mutex
	stream         tunnel.Stream[pb.OpenRequest, pb.OpenResponse]
	seq            uint64
	session, nonce string
	applied        *pb.SetVersion
	health         *pb.HealthReport // until a heartbeat has carried it
}

// connectNode dials and registers. The session lasts as long as ctx.
func connectNode(ctx context.Context, name, address string, identity *tls.Config, cfg Config) (n *Node, err error) {
	n = &Node{Name: name, nonce: ulid.Make().String(), health: &pb.HealthReport{Host: name}}
	n.tunnel, err = tunnel.Dial(ctx, address, tunnel.OfferDirect(identity), tunnel.Options{KeepAlive: cfg.Interval * 11 / 10})
	if err != nil {
		return nil, err
	}
	go grpc.NewServer(tunnel.ServerOptions()...).Serve(n.tunnel.Listener()) // refuses every call, until the tunnel ends
	n.conn, err = n.tunnel.ClientConn()
	if err != nil {
		return nil, errors.Join(err, n.tunnel.Close())
	}
	if n.tunnel.IsDirect() {
		context.AfterFunc(ctx, n.Vanish)
		n.stream, err = tunnel.OpenDirect[pb.OpenRequest, pb.OpenResponse](n.tunnel)
	} else {
		n.stream, err = pb.NewSessionServiceClient(n.conn).Open(ctx)
	}
	if err == nil {
		err = n.register(cfg.TTL)
	}
	if err != nil {
		n.Vanish()
		return nil, err
	}
	return n, nil
}

func (n *Node) register(ttl time.Duration) error {
	f, err := n.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Register{Register: &pb.Register{
		ProtocolMin: 1,
		ProtocolMax: 1,
		Nonce:       n.nonce,
		BootId:      n.Name,
		LockDevice:  1,
		LockInode:   1,
		Ttl:         durationpb.New(ttl),
		Software:    "crowd",
		CommandId:   ulid.Make().String(),
	}}})
	n.session = f.GetRegistered().GetSession()
	n.applied = f.GetRegistered().GetVersion()
	if err == nil && n.session == "" {
		err = fmt.Errorf("not registered: %v", f)
	}
	return err
}

func (n *Node) roundTrip(f *pb.UpFrame) (*pb.DownFrame, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.seq++
	f.Seq = n.seq
	if h := f.GetHeartbeat(); h != nil {
		h.Applied = n.applied
		h.Health = n.health
		n.health = nil
	}
	if err := n.stream.Send(&pb.OpenRequest{Frames: []*pb.UpFrame{f}}); err != nil && err != io.EOF {
		return nil, err
	}
	got, err := n.stream.Recv() // after EOF, it says why the stream has ended
	if err != nil {
		return nil, fmt.Errorf("%s: %w", n.Name, err)
	}
	answer := got.GetFrames()[0]
	if fault := answer.GetFault(); fault != nil {
		return nil, errors.New(fault.GetMessage())
	}
	if v := answer.GetAnswer().GetVersion(); v.GetVersion() > n.applied.GetVersion() {
		n.applied = v
	}
	return answer, nil
}

func (n *Node) sendCommand(c *pb.Command, want string) (*pb.Answer, error) {
	c.CommandId = ulid.Make().String()
	c.Session = n.session
	c.Nonce = n.nonce
	f, err := n.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Command{Command: c}})
	if a := f.GetAnswer(); err == nil && a.GetCode() != want {
		err = fmt.Errorf("%s: %s %s %s, not %s", n.Name, a.GetCode(), a.GetReason(), a.GetDetail(), want)
	}
	return f.GetAnswer(), err
}

func newAcquireCommand(scope, holder string, wait time.Duration) *pb.Command {
	return &pb.Command{Action: &pb.Command_Acquire{Acquire: &pb.Acquire{
		Scope:   scope,
		Holder:  &pb.Holder{Kind: "deployment", Id: holder},
		LeaseId: ulid.Make().String(),
		Wait:    durationpb.New(wait),
	}}}
}

// Hold acquires and claims a scope that is free.
func (n *Node) Hold(scope, holder string) (*pb.LeaseRef, error) {
	a, err := n.sendCommand(newAcquireCommand(scope, holder, 0), "acquired")
	if err != nil {
		return nil, err
	}
	ref := &pb.LeaseRef{Scope: scope, Lease: a.GetLease().GetId(), Epoch: a.GetLease().GetEpoch()}
	return ref, n.Claim(ref)
}

// Claim makes a lease live that was granted to this node.
func (n *Node) Claim(ref *pb.LeaseRef) error {
	_, err := n.sendCommand(&pb.Command{Action: &pb.Command_Claim{Claim: ref}}, "claimed")
	return err
}

// Release gives a lease back.
func (n *Node) Release(ref *pb.LeaseRef) error {
	_, err := n.sendCommand(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref, Why: "released"}}}, "done")
	return err
}

// Wait joins the queue of a scope that is held, for an hour. It returns the id of the request, which
// is also that of its lease.
func (n *Node) Wait(scope, holder string) (string, error) {
	c := newAcquireCommand(scope, holder, time.Hour)
	_, err := n.sendCommand(c, "queued")
	return c.GetAcquire().GetLeaseId(), err
}

// Renew sends one heartbeat.
func (n *Node) Renew() error {
	f, err := n.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Heartbeat{Heartbeat: &pb.Heartbeat{Session: n.session, Nonce: n.nonce}}})
	if h := f.GetHeartbeat(); err == nil && h.GetCode() != "renewed" {
		err = fmt.Errorf("%s: not renewed: %s", n.Name, h.GetReason())
	}
	return err
}

// Vanish ends the connection without a word, as a machine that loses its power.
func (n *Node) Vanish() {
	n.conn.Close()
	n.tunnel.Close()
}
