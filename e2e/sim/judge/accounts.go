package judge

import "github.com/forgeyard/concurrency/shared/lease"

// CheckCovers judges what a sidecar finds on its disk when it starts. A lease without a cover needs an operator
// once it has expired. A crash or a power cut must not cause that.
func (j *Judge) CheckCovers(node string, hasCover func(lease string) bool) {
	if j.clonedNodes[node] {
		return
	}
	for _, g := range j.grants {
		if g.lease.Node != node || j.lostCovers[g.lease.ID] {
			continue
		}
		if g.needsCover() && !hasCover(g.lease.ID) {
			j.Break("account", "%s cannot account for a lease that is live or has expired, although it has lost no file", node)
		}
	}
}

// needsCover reports whether only an account of its node can settle g without an operator.
func (g *Grant) needsCover() bool {
	l := g.lease
	isInDoubt := g.lost != 0 || g.undone || g.grantedAt <= g.judge.restoredAt
	if g.ledger.policy.OnUncleanEnd != lease.ReconcileAfter || isInDoubt {
		return false
	}
	awaitsAccount := l.EndReason == lease.Expired && l.Unsettled && !l.Accounted
	return l.State == lease.Live || awaitsAccount
}

// NoteClone notes that a node has a twin. Neither knows the leases of the other.
func (j *Judge) NoteClone(node string) {
	if j.clonedNodes == nil {
		j.clonedNodes = map[string]bool{}
	}
	j.clonedNodes[node] = true
}

// NoteLostCover notes that a cover was in a file that its node has lost. Its request may still be on its way.
func (j *Judge) NoteLostCover(lease string) {
	if j.lostCovers == nil {
		j.lostCovers = map[string]bool{}
	}
	j.lostCovers[lease] = true
}
