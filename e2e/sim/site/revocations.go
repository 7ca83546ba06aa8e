package site

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// revocation is what the operator has decided about a node.
type revocation struct {
	until        time.Duration
	readmitting  int           // calls in flight
	readmittedAt time.Duration // when the last one has returned
}

// Revoke revokes a node. That must hold, unless it has raced with a readmission.
func (p *Person) Revoke(v story.Revoke) {
	s, sentAt := p.site, p.site.agenda.Now()
	if p.revocations[v.Node] == nil {
		p.revocations[v.Node] = &revocation{}
	}
	decided := p.revocations[v.Node]
	decided.until = sentAt + v.For
	s.agenda.After(v.For, p.readmitNodes)
	p.callReplica(func(ctx context.Context, r *Replica) {
		if _, err := r.People.RevokeNode(ctx, p.who, inmemory.NodeDecision{Node: v.Node, Reason: "suspect"}); err != nil {
			return
		}
		s.notes.Struck(v)
		if decided.readmitting == 0 && decided.readmittedAt < sentAt {
			s.Judge.AcknowledgeRevocation(v.Node, r.custodian, sentAt)
		}
	})
}

func (p *Person) readmitNodes() {
	s := p.site
	for _, n := range must(s.database.reader.Refused(context.Background())) {
		decided := p.revocations[n.Name]
		if s.agenda.Now() < decided.until {
			continue
		}
		p.callReplica(func(ctx context.Context, r *Replica) {
			s.Judge.BeginReadmission(n.Name)
			decided.readmitting++
			_ = r.People.RestoreNode(ctx, p.who, inmemory.NodeDecision{Node: n.Name, Reason: "cleared"}) // the next visit tries again
			decided.readmitting--
			decided.readmittedAt = s.agenda.Now()
		})
	}
}
