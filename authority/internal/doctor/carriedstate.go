package doctor

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// carriedState is what one run keeps for the next. Only the goroutine of the runs uses it.
type carriedState struct {
	pause           span
	surveyed        int      // records at the last survey
	samples         []sample // oldest first
	epochsAfter     scope.ID
	regressedEpochs []store.Epochs
	lastInspected   string          // key of a node
	suspects        map[string]bool // keys of the nodes that had a finding
	transactions    map[store.Transaction]boottime.Instant
	partners        map[string]boottime.Instant
}

// sample is the length of every queue at one time.
type sample struct {
	at      boottime.Instant
	lengths map[scope.Scope]int
}

// trackExpiryPause returns the last expiry pause that a run has seen. whole is the length of a
// pause, and left is what remains of it at now.
func (m *carriedState) trackExpiryPause(now time.Time, left, whole time.Duration) span {
	if left > 0 {
		m.pause = span{from: now.Add(-max(whole-left, 0)), to: now.Add(left)}
	}
	return m.pause
}

// sampleQueueLengths keeps about ten samples of a window. It returns the lengths of one window ago and of
// half a window ago, or nil while it has not watched for a whole window.
func (m *carriedState) sampleQueueLengths(now boottime.Instant, queues map[scope.Scope][]*waitqueue.Waiter, window time.Duration) (before, halfway map[scope.Scope]int) {
	if len(m.samples) == 0 || now.Sub(m.samples[len(m.samples)-1].at) >= window/10 {
		s := sample{at: now, lengths: make(map[scope.Scope]int, len(queues))}
		for sc, queue := range queues {
			s.lengths[sc] = len(queue)
		}
		m.samples = append(m.samples, s)
	}
	for len(m.samples) > 1 && now.Sub(m.samples[1].at) >= window {
		m.samples = slices.Delete(m.samples, 0, 1)
	}
	if now.Sub(m.samples[0].at) < window {
		return nil, nil
	}
	for _, s := range m.samples {
		if now.Sub(s.at) >= window/2 {
			halfway = s.lengths
		}
	}
	return m.samples[0].lengths, halfway
}

// recordEpochsPage replaces what was known of the scopes of a page, and moves on to the next page.
func (m *carriedState) recordEpochsPage(page []store.Epochs, last bool) {
	from, to := m.epochsAfter, scope.ID{}
	if !last {
		to = page[len(page)-1].Scope.ID()
	}
	m.regressedEpochs = slices.DeleteFunc(m.regressedEpochs, func(e store.Epochs) bool {
		id := e.Scope.ID()
		return id.Compare(from) > 0 && (last || id.Compare(to) <= 0)
	})
	for _, e := range page {
		if e.Stored < e.Issued {
			m.regressedEpochs = append(m.regressedEpochs, e)
		}
	}
	m.regressedEpochs, m.epochsAfter = m.regressedEpochs[max(len(m.regressedEpochs)-maxRegressedEpochs, 0):], to
}

// pickNodesToInspect picks the nodes to ask: the next ones in turn, and those that had a finding. connected
// is sorted by key.
func (m *carriedState) pickNodesToInspect(connected []connections.Node) []connections.Node {
	start := max(slices.IndexFunc(connected, func(n connections.Node) bool { return nodeKey(n) > m.lastInspected }), 0)
	var out []connections.Node
	for i := range connected {
		n := connected[(start+i)%len(connected)]
		if i < nodesPerRun {
			out, m.lastInspected = append(out, n), nodeKey(n)
		} else if m.suspects[nodeKey(n)] {
			out = append(out, n)
		}
	}
	return out
}

func (m *carriedState) recordSuspectNodes(nodes []connections.Node) {
	m.suspects = map[string]bool{}
	for _, n := range nodes[:min(len(nodes), nodesPerRun)] {
		m.suspects[nodeKey(n)] = true
	}
}

// fillTransactionAges sets the age of a transaction whose start the server hides to the time since
// a run first saw it.
func (m *carriedState) fillTransactionAges(now boottime.Instant, open []store.Transaction) {
	seen := make(map[store.Transaction]boottime.Instant, len(open))
	for i, t := range open {
		t.Age = 0
		first, known := m.transactions[t]
		if !known {
			first = now
		}
		if seen[t] = first; open[i].Age == 0 {
			open[i].Age = now.Sub(first)
		}
	}
	m.transactions = seen
}

// trackPartnerAges returns for how long each site has been seen to share a domain with this one.
func (m *carriedState) trackPartnerAges(now boottime.Instant, s domain.State) map[string]time.Duration {
	seen, ages := map[string]boottime.Instant{}, map[string]time.Duration{}
	for _, name := range s.PeerNames() {
		if s.SharedWith(name) == 0 {
			continue
		}
		first, known := m.partners[name]
		if !known {
			first = now
		}
		seen[name], ages[name] = first, now.Sub(first)
	}
	m.partners = seen
	return ages
}
