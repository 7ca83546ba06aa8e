package wire

import (
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
)

// ToOrigin leaves out the zero origin.
func ToOrigin(o lease.Origin) *pb.Origin {
	if o == (lease.Origin{}) {
		return nil
	}
	return &pb.Origin{Link: o.Link, By: o.By}
}

// FromOrigin converts; nil is the zero origin.
func FromOrigin(m *pb.Origin) lease.Origin { return lease.Origin{Link: m.GetLink(), By: m.GetBy()} }
