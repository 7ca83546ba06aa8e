package machine

import (
	"context"

	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// GiveBack asks the authority once to end the keep of a pipeline.
func (m *Machine) GiveBack(v story.GiveBack) {
	status, sentAt := m.process.node.Status(), m.agenda.Now()
	command := node.Command{
		ID: m.dice.ULID(m.clocks.Now()), Session: status.Session, Nonce: status.Nonce,
		GiveBack: &node.GiveBackCommand{Scope: site.Scope(v.Scope), Lineage: v.Pipeline},
	}
	m.callAuthority(func(ctx context.Context, c *connection) func() {
		a, _ := c.conn.Do(ctx, command) // an error has no code
		return func() {
			if a.Code == lease.Done || a.Code == lease.AlreadyEnded {
				m.notes.Struck(v)
				m.notes.Say("%s is given back for %s", v.Scope, v.Pipeline)
				m.judge.AcknowledgeGiveBack(command.GiveBack.Scope, v.Pipeline, sentAt)
			}
		}
	})
}
