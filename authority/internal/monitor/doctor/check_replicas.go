package doctor

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
)

// ReplicasCheck is the id of the check that finds a replica which has stopped responding.
const ReplicasCheck = "replicas"

const (
	// silentReplicaKept is how long a replica that never returns stays a finding.
	silentReplicaKept = time.Hour
	// minReplicaSilence keeps short sweeps from making a busy replica a finding.
	minReplicaSilence = 10 * time.Second
	stopNoteTimeout   = 2 * time.Second
)

func checkReplicas(f *facts) verdict {
	if f.storeErr != nil {
		return verdict{err: errNoStore}
	}
	v := verdict{public: true, summary: fmt.Sprintf("Checked %s.", formatCount(len(f.peers), "replica"))}
	for _, p := range f.silentPeers {
		v.addFinding(Warning, "Replica %s has stopped responding, or has lost its store. Its last commit was %s ago.", p.Name, formatDuration(f.Now.Sub(p.seenAt))).
			setAdvice("Check its machine and its log. Restart it if it is stuck.", authorityLog)
	}
	return v
}

func parsePeer(r store.Replica) peer {
	p := peer{id: r.ID, started: incarnationStartTime(r.ID), seenAt: r.RenewedAt}
	if json.Unmarshal([]byte(r.Note), &p.replicaNote) != nil {
		p.replicaNote = replicaNote{}
	}
	return p
}

// findSilentPeers returns the replicas that no longer commit, and were neither stopped cleanly nor replaced.
func findSilentPeers(all store.Replicas, this peer, live time.Duration) []peer {
	known := []peer{this}
	for _, r := range all.Live {
		if r.ID != this.id {
			known = append(known, parsePeer(r))
		}
	}
	var silent []peer
	for _, p := range known[1:] {
		if p.IsRunning && all.Now.Sub(p.seenAt) > max(live, minReplicaSilence) && !isReplaced(p, known) {
			silent = append(silent, p)
		}
	}
	return silent
}

// isReplaced reports whether a process has started since the last commit of p, and is not the restart of another
// replica. The successor of a container can have a new name.
func isReplaced(p peer, known []peer) bool {
	return slices.ContainsFunc(known, func(next peer) bool {
		if next.Name == p.Name {
			return next.started.After(p.started)
		}
		ranBefore := func(other peer) bool { return other.Name == next.Name && other.started.Before(p.seenAt) }
		return next.Name != "" && !slices.ContainsFunc(known, ranBefore)
	})
}

// excuseSilentPeers drops the silent replicas until the store has served this one for a while. They may have had no
// store to commit to.
func (d *Doctor) excuseSilentPeers(f *facts) {
	now := d.core.Clock.Boot()
	hasNoStore := f.recordsErr != nil || f.silent || f.peers[0].Transactions.isOutage
	if hasNoStore || f.findWorstTransactions().Transactions.isFailing() {
		d.carried.peersExcusedUntil = now.Add(d.cfg.Timing.Live() + minReplicaSilence)
	}
	if now.Before(d.carried.peersExcusedUntil) {
		f.silentPeers = nil
	}
}

// storeStopNote tells the other replicas that this one stops cleanly. Its row cannot, because a silent replica is
// retired too.
func (d *Doctor) storeStopNote(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopNoteTimeout)
	defer cancel()
	note := d.carried.note
	if note.IsRunning {
		note.IsRunning = false
		note.Transactions = transactionNote{}
		d.storeReplicaNote(ctx, note)
	}
}
