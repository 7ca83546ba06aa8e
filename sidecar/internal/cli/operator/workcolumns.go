package operator

import (
	"fmt"
	"strconv"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// workColumns is true if a table of leases ends with their ordinals and operations.
type workColumns bool

func (w workColumns) titles() []any {
	if !w {
		return nil
	}
	return []any{"ORDINAL", "OPERATION"}
}

func (w workColumns) cells(m *pb.Lease) []any {
	if !w {
		return nil
	}
	l, _ := wire.FromLease(m) // the cells of a malformed lease stay empty
	ordinal := ""
	if l.Ordinal != 0 {
		ordinal = strconv.FormatUint(l.Ordinal, 10)
	}
	return []any{ordinal, l.Operation()}
}

// describeWork returns the ordinal and the operation of a lease for a sentence. It is empty if there is neither.
func describeWork(m *pb.Lease) string {
	l, _ := wire.FromLease(m)
	return l.DescribeWork()
}

func namesWork(m *pb.Lease) bool { return describeWork(m) != "" }

// fromOptionalLease returns nil for a lease that is absent or malformed.
func fromOptionalLease(m *pb.Lease) *lease.Lease {
	l, err := wire.FromLease(m)
	if m == nil || err != nil {
		return nil
	}
	return &l
}

// formatLastWork returns the cells LAST SUCCESS and RAN SINCE of a scope.
func formatLastWork(s *pb.ListedScope) (success, ranSince string) {
	if m := s.GetLastSuccess(); m != nil {
		success = fmt.Sprintf("%s (%s) at %s", show.Holder(m.GetHolder()), describeWork(m), show.When(m.GetEndedAt()))
	}
	if l := fromOptionalLease(s.GetRanSince()); l != nil {
		ranSince = show.Holder(s.GetRanSince().GetHolder()) + ": " + l.JobResult().String()
	}
	return success, ranSince
}
