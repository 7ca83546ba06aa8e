package nodeapi

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// dialer opens streams to the other end of a tunnel. Closing it ends the tunnel.
type dialer interface {
	ClientConn(opts ...grpc.DialOption) (*grpc.ClientConn, error)
	Close() error
}

// remoteIdleTimeout is the time after which the unused connection to a sidecar gives back its buffers.
const remoteIdleTimeout = time.Minute

// remote calls NodeService of a sidecar. The connection for hints is made at the first one: most nodes
// never get any.
type remote struct {
	tunnel dialer

	mu   sync.Mutex
	conn *grpc.ClientConn
}

// newRemote returns the sidecar behind a tunnel; Close it when the tunnel ends.
func newRemote(tunnel dialer) *remote { return &remote{tunnel: tunnel} }

var _ connections.Remote = (*remote)(nil)

func (r *remote) nodeServiceClient() (pb.NodeServiceClient, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conn == nil {
		conn, err := r.tunnel.ClientConn(grpc.WithIdleTimeout(remoteIdleTimeout))
		if err != nil {
			return nil, fmt.Errorf("call sidecar: %w", err)
		}
		r.conn = conn
	}
	return pb.NewNodeServiceClient(r.conn), nil
}

// Close ends the connection, if there is one.
func (r *remote) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conn == nil {
		return nil
	}
	return r.conn.Close()
}

// Disconnect implements connections.Remote.
func (r *remote) Disconnect() error { return r.tunnel.Close() }

// Nudge implements connections.Remote.
func (r *remote) Nudge(ctx context.Context, session string, v lease.SetVersion) error {
	c, err := r.nodeServiceClient()
	if err != nil {
		return err
	}
	_, err = c.Nudge(ctx, &pb.NudgeRequest{Session: session, Version: wire.ToVersion(v)})
	return err
}

// Wake implements connections.Remote.
func (r *remote) Wake(ctx context.Context, scopes []string) error {
	c, err := r.nodeServiceClient()
	if err != nil {
		return err
	}
	_, err = c.Wake(ctx, &pb.WakeRequest{Scopes: scopes})
	return err
}

// Inspect implements connections.Remote. It keeps no connection, because the doctor asks every node in
// turn, and an idle connection still has goroutines.
func (r *remote) Inspect(ctx context.Context, q connections.Question) (connections.Report, error) {
	conn, err := r.tunnel.ClientConn()
	if err != nil {
		return connections.Report{}, fmt.Errorf("call sidecar: %w", err)
	}
	defer conn.Close()
	got, err := pb.NewNodeServiceClient(conn).Inspect(ctx, &pb.InspectRequest{Effects: q.Effects, EffectLimit: int32(q.Limit), Scope: q.Scope, State: q.State, Left: q.Left})
	if err != nil {
		return connections.Report{}, err
	}
	out := connections.Report{Node: got.GetNode(), State: got.GetState(), Complete: got.GetComplete()}
	for _, h := range got.GetHolds() {
		out.Holds = append(out.Holds, connections.Hold{
			Lease:    h.GetLease(),
			Scope:    h.GetScope(),
			Epoch:    epoch.Epoch(h.GetEpoch()),
			State:    h.GetState(),
			Reason:   h.GetReason(),
			InFlight: int(h.GetInFlight()),
			Unknown:  int(h.GetUnknownEffects()),
			Holder:   lease.Holder{Kind: lease.HolderKind(h.GetHolder().GetKind()), ID: h.GetHolder().GetId()},
		})
	}
	for _, e := range got.GetEffects() {
		parsed, err := wire.FromEffect(e)
		if err != nil {
			out.Complete = false
			continue
		}
		out.Effects = append(out.Effects, parsed)
	}
	return out, nil
}

// Push implements connections.Remote. Only a pushRemote has a stream for grants.
func (*remote) Push(decide.Moved) bool { return false }

// PushEndedKey implements connections.Remote. Only a pushRemote has a stream for it.
func (*remote) PushEndedKey(idempotency.ID) {}
