package operator

import (
	"context"
	"strings"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// maxSearchedLeases is among how many of the newest leases a jobFinder looks.
const maxSearchedLeases = 1000

// jobFinder says whose job a row is, for the lists whose rows have no origin. It reads one page of leases, and
// only for a terminal. A list is right without its jobs, so it ignores errors.
type jobFinder struct {
	listLeases func() []*pb.LeaseRow
	origins    map[string]*pb.Origin // by the id of the lease; nil until the first row
	ofScope    map[string][]*pb.Lease
	last       string // the lease of the row before
}

// newJobFinder looks among the leases that match filter.
func newJobFinder(ctx context.Context, c pb.ConcurrencyServiceClient, filter *pb.ListLeasesRequest) *jobFinder {
	filter.Limit = maxSearchedLeases
	filter.SkipTotal = true
	if strings.HasPrefix(filter.GetScope(), "*") { // a pattern of leases needs a tenant
		filter.Scope = ""
	}
	return &jobFinder{listLeases: func() []*pb.LeaseRow {
		ctx, cancel := context.WithTimeout(ctx, cli.HintTimeout)
		defer cancel()
		list, _ := c.ListLeases(ctx, filter)
		return list.GetLeases()
	}}
}

func (f *jobFinder) loadLeases(g *show.Grid) {
	if f.origins != nil || !g.IsTerminal() {
		return
	}
	f.origins = map[string]*pb.Origin{}
	f.ofScope = map[string][]*pb.Lease{}
	for _, row := range f.listLeases() {
		l := row.GetLease()
		f.origins[l.GetId()] = l.GetOrigin()
		f.ofScope[l.GetScope()] = append(f.ofScope[l.GetScope()], l)
	}
}

// writeOnce names the job of a lease below the last row, unless the row before has the same lease.
func (f *jobFinder) writeOnce(g *show.Grid, lease string) {
	if lease != "" && lease != f.last {
		f.loadLeases(g)
		g.Job(f.origins[lease])
	}
	f.last = lease
}

// writeHolders names the jobs of these holders of a scope below the last row.
func (f *jobFinder) writeHolders(g *show.Grid, scope string, holders []*pb.Holder) {
	for _, h := range holders {
		f.loadLeases(g)
		for _, l := range f.ofScope[scope] {
			if show.Holder(l.GetHolder()) == show.Holder(h) {
				g.Job(l.GetOrigin())
			}
		}
	}
}
