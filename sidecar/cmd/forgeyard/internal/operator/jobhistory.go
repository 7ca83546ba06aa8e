package operator

import (
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

// withHistoryTitles adds the titles of the cells of withHistoryCells.
func withHistoryTitles(titles ...any) []any {
	return append(titles, "RESULT", "WAITED", "SENT WRITES", "REJECTED WRITES")
}

// withHistoryCells adds the result, the wait and the writes of the job of a lease. A cell is empty where
// the lease has no such fact: a keep has no job, and a running job has no result yet.
func withHistoryCells(m *pb.Lease, cells ...any) []any {
	l, err := wire.FromLease(m)
	if err != nil || !l.HasJob() {
		return append(cells, "", "", "", "")
	}
	waited := ""
	if l.Waited() > 0 {
		waited = show.Span(durationpb.New(l.Waited()))
	}
	if l.State != lease.Ended {
		return append(cells, "", waited, "", "")
	}
	return append(cells, l.JobResult(), waited, l.SentWrites(), l.RejectedWrites())
}
