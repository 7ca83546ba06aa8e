package site

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// recoveryPoll is how often an operator who wants to end a recovery looks for one.
const recoveryPoll = 500 * time.Millisecond

// awaitsOperator reports whether the database has a recovery that only an operator can end.
func (s *Site) awaitsOperator() bool {
	return must(s.database.reader.ReadDataLoss(context.Background())).IsManual()
}

// endOldRecovery ends a recovery that the visit before has found too. So some scopes are first reopened one
// by one, and others only by the end of the recovery.
func (p *Operator) endOldRecovery() {
	wasOpen := p.hasSeenRecovery
	p.hasSeenRecovery = p.site.awaitsOperator()
	if wasOpen && p.hasSeenRecovery {
		p.callReplica(p.endRecovery)
	}
}

// endNextRecovery waits until a recovery needs an operator, and ends it at once.
func (p *Operator) endNextRecovery(hasBegun bool) {
	s := p.site
	isOpen := s.awaitsOperator()
	if hasBegun && !isOpen {
		return
	}
	s.agenda.After(recoveryPoll, func() { p.endNextRecovery(isOpen) })
	if !isOpen {
		return
	}
	for _, r := range s.replicas { // some may not have noticed the data loss yet
		if r.Up() {
			r.Serve(func(ctx context.Context) { p.endRecovery(ctx, r) })
		}
	}
}

func (p *Operator) endRecovery(ctx context.Context, r *Replica) {
	s := p.site
	s.Judge.NoteRecoveryEnd()
	err := r.Operators.EndRecovery(ctx, p.who, inmemory.Reopening{Seen: "nothing else runs"})
	if err == nil && !s.awaitsOperator() {
		s.notes.Count(story.RecoveryEnded)
		s.notes.Say("the recovery of %s has ended", s.Name)
	}
}
