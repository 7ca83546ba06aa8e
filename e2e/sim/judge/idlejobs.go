package judge

import (
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
)

// A confined job that has sent nothing blocks nothing, whatever restarts, unless its run is killed. interruptions.go
// judges the other direction: a job that may have written does not free its scope.

// NoteIdleRun notes that a confined `forgeyard run` has got g, and that its node can prove what it sends.
func (g *Grant) NoteIdleRun() { g.remote.isIdle = true }

// NoteDoubt notes that the node of g can no longer prove that its job has sent nothing.
func (g *Grant) NoteDoubt() { g.remote.isIdle = false }

// NoteOlderSidecar notes that a sidecar of 0.9 has the files of a node.
func (j *Judge) NoteOlderSidecar(node string) {
	j.notes.Count(story.OlderSidecarRan)
	for _, g := range j.grants {
		if g.lease.Node == node {
			g.NoteDoubt()
		}
	}
}

// NoteConfinedKill notes that a confined command under g has been killed. Without a write it leaves nothing.
func (g *Grant) NoteConfinedKill(command string) {
	if !g.remote.hasSent {
		g.Answered(command)
	}
}

// checkIdleJob judges the stored lease of g, once its node has reported.
func (j *Judge) checkIdleJob(g *Grant) {
	l := g.lease
	hasItsFiles := g.lost&(Cache|Journal) == 0 && !j.clonedNodes[l.Node]
	isReported := l.State == lease.Ended && l.Accounted
	if !g.remote.isIdle || !hasItsFiles || !isReported {
		return
	}
	if l.Unknown > 0 || l.IsOnlyInterrupted() {
		j.Break("idle", "%s blocks its scope, and its confined job has sent nothing", g)
	}
}
