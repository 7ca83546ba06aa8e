package nodeapi

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
)

// Protocol versions that this build speaks. Since version 2 it compares the site of a registration.
const (
	ProtocolMin = 1
	ProtocolMax = 2
)

// negotiateProtocol returns the highest protocol that both sides speak. Without one, the error names the side
// to upgrade. It is the detail of the sidecar's session from then on.
func negotiateProtocol(r *pb.Register) (uint32, error) {
	protocol := min(r.GetProtocolMax(), ProtocolMax)
	if protocol >= max(ProtocolMin, r.GetProtocolMin()) {
		return protocol, nil
	}
	older := ability.Sidecar
	if r.GetProtocolMin() > ProtocolMax {
		older = ability.Authority
	}
	return 0, status.Errorf(codes.FailedPrecondition, "no common version of the protocol: the sidecar speaks %d to %d, the authority %d to %d; upgrade the %s",
		r.GetProtocolMin(), r.GetProtocolMax(), ProtocolMin, ProtocolMax, older)
}
