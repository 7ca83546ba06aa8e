package wire

import (
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
)

// FromKeep returns the keep that m describes. It returns nil if m is nil, invalid or about another lease.
func FromKeep(m *pb.Summary) *lease.Summary {
	s, err := FromSummary(m)
	if err != nil || s == nil || !s.IsKeep() {
		return nil
	}
	return s
}

// HasMadeKeep reports whether the last event of a release names the keep that follows its lease. The reason of the
// event does not always tell, because that of dropped data comes first.
func HasMadeKeep(last *pb.HoldEvent) bool {
	keep := FromKeep(last.GetHolder())
	return keep != nil && uint64(keep.Epoch) > last.GetEpoch()
}
