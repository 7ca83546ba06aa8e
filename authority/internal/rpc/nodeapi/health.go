package nodeapi

import (
	"context"
	"net"

	"google.golang.org/grpc/peer"

	"github.com/forgeyard/concurrency/authority/store"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/wire"
)

// forwardHealthReport does not wait for the store.
func (s *stream) forwardHealthReport(ctx context.Context, m *pb.HealthReport) {
	if m == nil || s.service.Health == nil {
		return
	}
	r := wire.FromHealthReport(m)
	r.Address = remoteAddress(ctx)
	s.service.Health(store.HealthReport{Node: s.peer.Node, Tenants: s.peer.Tenants, Report: r, At: s.service.Coordinator.StoreNow()})
}

// remoteAddress returns the IP address that a call comes from, or "" if it is not known.
func remoteAddress(ctx context.Context) string {
	p, ok := peer.FromContext(ctx)
	if !ok || p.Addr == nil {
		return ""
	}
	host, _, _ := net.SplitHostPort(p.Addr.String())
	return host
}
