package nodes

import (
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
)

// Coordinator carries out the requests of nodes. It is safe for concurrent use.
type Coordinator struct {
	core           *coordinator.Core
	cfg            coordinator.Config
	metrics        metrics
	usualDurations usualDurationCache
}

// New returns the Coordinator of the replica of core. It starts nothing.
func New(core *coordinator.Core) *Coordinator {
	return &Coordinator{core: core, cfg: core.Config(), metrics: newMetrics(core.Config().Metrics)}
}

// StoreNow estimates the store's clock, for display.
func (c *Coordinator) StoreNow() time.Time { return c.cfg.Engine.StoreNow() }

// Caller is a connected node, as its certificate names it.
type Caller struct {
	Node          string
	Tenants       []string
	Certificate   store.Certificate
	RenewsByToken bool // as in identity.Node
}

func (c Caller) principal() string { return "node:" + c.Node }
