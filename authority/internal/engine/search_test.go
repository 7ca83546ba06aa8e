package engine_test

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// lostPart is what happens between the copy of a standby and its promotion.
type lostPart struct {
	*cluster
	replicas []*member // that have not ended
	node     *node
	scope    scope.Scope
	told     map[epoch.Epoch]lease.State // what the node was told last
}

func (p *lostPart) newestReplica() *member { return p.replicas[len(p.replicas)-1] }

// nextCommand releases the scope, or asks for it.
func (p *lostPart) nextCommand(m *member) decide.Command {
	_, _ = m.Beat(p.t.Context(), lease.Beat{Session: p.node.session, Nonce: p.node.nonce}) // a replica that is cut off fails
	if held := p.leasesOf(p.scope); len(held) > 0 {
		return decide.Command{Command: newCommandID(p.node.name), Action: decide.Release(p.scope, lease.ReleaseRequest{Ref: refOf(p.node, held[0]), Why: lease.Released})}
	}
	return grantCommand(p.node, p.scope)
}

func (p *lostPart) changeHolder(m *member) {
	r, err := m.Do(p.t.Context(), p.nextCommand(m))
	if err == nil && r.Answer.Lease != nil {
		p.told[r.Answer.Lease.Epoch] = r.Answer.Lease.State
	}
}

func (p *lostPart) endReplica(m *member) {
	p.silenceReplica(m)
	p.replicas = slices.DeleteFunc(p.replicas, func(other *member) bool { return other == m })
}

type lostEvent struct {
	name string
	do   func(p *lostPart)
}

func lostEvents() []lostEvent {
	return []lostEvent{
		{"the oldest replica commits", func(p *lostPart) { p.changeHolder(p.replicas[0]) }},
		{"the newest replica commits", func(p *lostPart) { p.changeHolder(p.newestReplica()) }},
		{"a commit has no response", func(p *lostPart) { _ = p.tryWithoutResponse(p.newestReplica(), p.nextCommand(p.newestReplica())) }},
		{"the node fetches its set", func(p *lostPart) {
			set, _ := p.newestReplica().Set(p.t.Context(), p.node.session, nil) // empty after an error
			for _, l := range set.Leases {
				p.told[l.Epoch] = l.State
			}
		}},
		{"the oldest replica is cut off", func(p *lostPart) { p.silenceReplica(p.replicas[0]) }},
		{"a replica starts", func(p *lostPart) { p.replicas = append(p.replicas, p.startReplica(&memory.Outside{})) }},
		{"the newest replica restarts", func(p *lostPart) {
			former := p.newestReplica()
			p.endReplica(former)
			p.replicas = append(p.replicas, p.startReplica(former.marker))
		}},
		{"the newest replica stops", func(p *lostPart) {
			if len(p.replicas) > 1 {
				require.NoError(p.t, p.newestReplica().BeginStop().Retire(p.t.Context()))
				p.endReplica(p.newestReplica())
			}
		}},
		{"a whole pause passes", func(p *lostPart) { p.advanceTime(maxTTL + 2*lockDelay) }},
	}
}

// playLostPart reports whether the failover was recovered.
func playLostPart(t *testing.T, members int, events []lostEvent) bool {
	p := &lostPart{cluster: newCluster(t), scope: environmentScope(t, "prod"), told: map[epoch.Epoch]lease.State{}}
	for range members {
		p.replicas = append(p.replicas, p.startReplica(&memory.Outside{}))
	}
	p.advanceTime(time.Second)
	p.node = registerNode(t, p.newestReplica().Engine, "node-a")
	standby := p.db.Snapshot()
	var names []string
	for _, e := range events {
		e.do(p)
		names = append(names, e.name)
	}
	p.sweeping = p.replicas
	if p.failOver(standby) {
		return false
	}
	stored, err := p.reader.Leases(t.Context(), store.LeaseFilter{Ended: true})
	require.NoError(t, err)
	for e, state := range p.told {
		kept := slices.ContainsFunc(stored, func(l lease.Lease) bool { return l.Epoch == e && (state != lease.Ended || l.State == lease.Ended) })
		require.True(t, kept, "with %d members, the node was told of a lease that is %s, and a recovery has lost that: %q", members, state, names)
	}
	return true
}

// Every order of the events is played on the real engine, with one member and with two.
func TestI11_ExhaustiveSearchFindsNoRecoveryThatLosesWhatWasTold(t *testing.T) {
	t.Parallel()
	depth := 3
	played := 0
	recovered := 0
	if os.Getenv("LONG") != "" {
		depth = 5
	}
	var extend func(events []lostEvent)
	extend = func(events []lostEvent) {
		for members := 1; members <= 2; members++ {
			played++
			if playLostPart(t, members, events) {
				recovered++
			}
		}
		for _, e := range lostEvents() {
			if len(events) < depth {
				extend(append(slices.Clip(events), e))
			}
		}
	}
	extend(nil)
	t.Logf("%d histories of up to %d events, %d recovered", played, depth, recovered)
	require.Greater(t, recovered, played/20)
}
