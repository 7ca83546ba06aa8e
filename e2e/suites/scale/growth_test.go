package scale_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/crowd"
	"github.com/forgeyard/concurrency/e2e/measure"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	manyWaiters = 10_000
	rounds      = 5
	turn        = 2 * sweep // so that each turn bears its share of the background work
)

// repeatedOperation is an operation on a site.
type repeatedOperation struct {
	*site
	do func() error
}

// measureCost returns the processor time of authority and Postgres for one operation, with their background work.
func (r repeatedOperation) measureCost() float64 {
	authority, postgres := r.cpuTimes()
	operations := 0
	for began := time.Now(); time.Since(began) < turn; operations++ {
		require.NoError(r.b, r.do())
	}
	authorityAfter, postgresAfter := r.cpuTimes()
	return (authorityAfter - authority + postgresAfter - postgres).Seconds() / float64(operations)
}

// measureGrowth lets two sites take turns. It returns the median of the large one's cost divided by the small one's.
func measureGrowth(name string, small, large repeatedOperation) float64 {
	var ratios []float64
	for round := range rounds {
		before := small.measureCost()
		written := large.startProfile(fmt.Sprint(name, "-", round), turn)
		ratios = append(ratios, large.measureCost()/before)
		written()
	}
	return measure.Median(ratios)
}

// BenchmarkScopes acquires and releases a scope that is picked at random among a thousand, and among a million.
func BenchmarkScopes(b *testing.B) {
	among := func(scopes int) repeatedOperation {
		s := startSite(b)
		s.addScopes(scopes)
		n := s.connectCrowd("runner", 1).Nodes[0]
		return repeatedOperation{s, func() error {
			ref, err := n.Hold(knownScope(rand.N(scopes)), n.Name)
			if err != nil {
				return err
			}
			return n.Release(ref)
		}}
	}
	small, large := among(1_000), among(1_000_000)
	reportFigure(b, "1,000,000 scopes: processor time of acquire and release, 1,000 = 1", measureGrowth("scopes", small, large), measure.AtMost(1.3))
	require.EqualValues(b, 1_000_000, large.queryNumber("SELECT count(*)::float8 FROM scope"), "the authority has used the rows that were there")
}

func knownScope(i int) string { return fmt.Sprintf("acme/environment:known-%07d", i) }

// addScopes writes the rows of free scopes. The authority would take minutes for a million.
func (s *site) addScopes(scopes int) {
	rows := pgx.CopyFromSlice(scopes, func(i int) ([]any, error) {
		sc, err := scope.Parse(knownScope(i))
		id := sc.ID()
		return []any{id[:], sc.String(), 0, "open", ""}, err
	})
	_, err := s.db.CopyFrom(s.b.Context(), pgx.Identifier{"scope"}, []string{"id", "name", "epoch", "state", "reason"}, rows)
	require.NoError(s.b, err)
	_, err = s.db.Exec(s.b.Context(), "VACUUM ANALYZE scope") // or autovacuum does it during the turns
	require.NoError(s.b, err)
	_, err = s.db.Exec(s.b.Context(), "CHECKPOINT")
	require.NoError(s.b, err)
}

// BenchmarkWaiters passes a scope on while ten requests wait for it, and while ten thousand do. One
// operation is a release, the claim of the next holder, and a new request at the end of the queue.
func BenchmarkWaiters(b *testing.B) {
	behind := func(waiters int) repeatedOperation {
		s := startSite(b)
		return repeatedOperation{s, s.lineUp(waiters).handOn}
	}
	small, large := behind(10), behind(manyWaiters)
	reportFigure(b, "10,000 waiters of one scope: processor time of a hand-on, 10 = 1", measureGrowth("waiters", small, large), measure.AtMost(2))
}

// queue is the holder of a scope, and the requests that wait for it in their order.
type queue struct {
	holder  *crowd.Node
	lease   *pb.LeaseRef
	waiting []request
	asked   int
}

type request struct {
	node *crowd.Node
	id   string
}

// lineUp spreads the requests over ten nodes.
func (s *site) lineUp(waiters int) *queue {
	nodes := s.connectCrowd("runner", 10).Nodes
	q := &queue{holder: nodes[0]}
	var err error
	q.lease, err = q.holder.Hold(target, "first")
	require.NoError(s.b, err)
	for i := range waiters {
		require.NoError(s.b, q.enqueue(nodes[i%len(nodes)]))
	}
	return q
}

func (q *queue) enqueue(n *crowd.Node) error {
	q.asked++
	id, err := n.Wait(target, fmt.Sprint("next-", q.asked))
	q.waiting = append(q.waiting, request{n, id})
	return err
}

// handOn fails unless the first request of the queue was granted the next epoch.
func (q *queue) handOn() error {
	if err := q.holder.Release(q.lease); err != nil {
		return err
	}
	next := q.waiting[0]
	q.holder = next.node
	q.lease = &pb.LeaseRef{Scope: target, Lease: next.id, Epoch: q.lease.GetEpoch() + 1}
	q.waiting = q.waiting[1:]
	if err := q.holder.Claim(q.lease); err != nil {
		return err
	}
	return q.enqueue(q.holder)
}
