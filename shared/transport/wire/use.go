package wire

import (
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ToUse converts the use of a delegation.
func ToUse(u lease.Use) *pb.Use {
	return &pb.Use{
		Lease:   &pb.LeaseRef{Scope: u.Scope.String(), Lease: u.Lease, Epoch: uint64(u.Epoch)},
		Holder:  ToHolder(u.Holder),
		Held:    durationpb.New(u.Held),
		Link:    u.Origin.Link,
		By:      u.Origin.By,
		Lineage: u.Lineage,
	}
}

// FromUse is the reverse of ToUse. It fails for a malformed scope.
func FromUse(m *pb.Use) (lease.Use, error) {
	s, err := scope.Parse(m.GetLease().GetScope())
	return lease.Use{
		Scope:   s,
		Lease:   m.GetLease().GetLease(),
		Epoch:   epoch.Epoch(m.GetLease().GetEpoch()),
		Holder:  FromHolder(m.GetHolder()),
		Held:    m.GetHeld().AsDuration(),
		Origin:  lease.Origin{Link: m.GetLink(), By: m.GetBy()},
		Lineage: m.GetLineage(),
	}, err
}
