package operator

import (
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
)

// Coordinator carries out the requests of operators. It is safe for concurrent use.
type Coordinator struct {
	core *coordinator.Core
	cfg  coordinator.Config
}

// New returns the Coordinator of the replica of core. It starts nothing.
func New(core *coordinator.Core) *Coordinator {
	return &Coordinator{core: core, cfg: core.Config()}
}

// StoreNow estimates the store's clock, for display.
func (c *Coordinator) StoreNow() time.Time { return c.cfg.Engine.StoreNow() }
