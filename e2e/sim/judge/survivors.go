package judge

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Survivor is a process under one lease that has outlived its kill or its release.
type Survivor struct {
	Grant      *Grant
	reportable bool // its node had the chance to tell the authority in time

	lastContactAt time.Duration
}

// Outlives notes that a process under g lives on.
func (g *Grant) Outlives() *Survivor {
	s := &Survivor{Grant: g}
	g.ledger.survivors = append(g.ledger.survivors, s)
	return s
}

// End notes that the process has ended, or that nobody can know of it any more.
func (s *Survivor) End() {
	s.Grant.ledger.survivors = slices.DeleteFunc(s.Grant.ledger.survivors, func(other *Survivor) bool { return other == s })
}

// HasSurvivors reports whether such a process lives in a scope. An operator can see that on its machine.
func (j *Judge) HasSurvivors(s scope.Scope) bool { return len(j.ledgerOf(s).survivors) > 0 }

// HasSurvivors reports whether such a process lives under g.
func (g *Grant) HasSurvivors() bool {
	return slices.ContainsFunc(g.ledger.survivors, func(s *Survivor) bool { return s.Grant == g })
}

// NoteContact notes that its node has known of the process during an undisturbed exchange with the
// authority. That is too late if the authority has opened the scope or granted it again.
func (s *Survivor) NoteContact() {
	l := &s.Grant.lease
	isRecorded := l.State != lease.Ended || l.Unsettled
	s.reportable = s.reportable || isRecorded && !s.Grant.Replaced()
	if isRecorded {
		s.lastContactAt = s.Grant.judge.now()
	}
}

// CheckAlone judges I5: no slot of its lease is granted while the process lives. Left out are a grant by an
// authority that could not be told, or whose history may have been cut since, and what an operator has accepted.
func (s *Survivor) CheckAlone(who string) {
	g := s.Grant
	next := g.findSuccessor()
	if next == nil || g.isExcused() {
		return
	}
	if !s.reportable || !s.isAwaited() {
		return
	}
	if next.judge == g.judge && next.lease.Epoch.Generation() == g.lease.Epoch.Generation() {
		g.judge.Break("I5", "a process of %s lives under %s, after the grant of %s", who, g, next)
	}
}

// CheckSilenceClaim judges I5 without any exemption: a node that could find the process sends no receipt
// and no account for its lease, and does not reset its scope.
func (s *Survivor) CheckSilenceClaim(node, claim string) {
	s.Grant.judge.Break("I5", "%s %s while a process lives under %s", node, claim, s.Grant)
}

// IsResetBy reports whether a reset hook under g would work beside the process.
func (s *Survivor) IsResetBy(g *Grant) bool {
	return g == s.Grant || g.ledger == s.Grant.ledger && g.lease.Purpose == lease.Clean
}
