package renewals

import (
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

// recordGeneration takes the generation of a confirmed heartbeat. A higher one shows that the
// authority had a failover or a restart, so the silence before it was not the node's fault. A
// registration may have ended that period already, and does not tell the generation.
func (m *Monitor) recordGeneration(g epoch.Generation) (raised bool) {
	raised = m.generation != 0 && g > m.generation
	m.generation, m.failedOver = g, raised
	for i := range m.past {
		p := &m.past[i]
		if !p.provisional {
			continue
		}
		p.provisional = false
		if raised {
			p.cause = nodehealth.Failover
			m.urgentChanges++
		}
		m.periods.WithLabelValues(string(p.cause)).Inc()
	}
	return raised
}
