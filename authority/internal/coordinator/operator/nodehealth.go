package operator

import (
	"time"

	"github.com/forgeyard/concurrency/shared/nodehealth"
)

// Health says how well the node renews its session. now is the store's clock: Coordinator.StoreNow.
func (n NodeRow) Health(now time.Time) nodehealth.Status {
	return n.Standing.Health.Assess(n.Session, now)
}
