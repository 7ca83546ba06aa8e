package coordinator

import (
	"time"

	"github.com/forgeyard/concurrency/authority/internal/audit"
	"github.com/forgeyard/concurrency/authority/internal/audit/chain"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/refusals"
)

// AuditLog returns the audit log. The replica must call its Run.
func (c *Core) AuditLog() *audit.Log { return c.auditLog }

// Refusals returns the recorder of refusals. The replica must call its Run.
func (c *Core) Refusals() *refusals.Recorder { return c.refusals }

func newAuditLog(cfg Config) *audit.Log {
	return audit.New(audit.Config{
		Store: cfg.Store, Engine: cfg.Engine, Key: chain.KeyOf(cfg.Sealer.Authority, cfg.Sealer.AllKeys()...), Retention: cfg.Retention.Audit,
		Clock: cfg.Clock, Log: cfg.Log, Metrics: cfg.Metrics,
	})
}

func newRefusals(cfg Config) *refusals.Recorder {
	return refusals.New(refusals.Config{
		Store: cfg.Store, Now: func() time.Time { return cfg.Engine.KeptUntil() }, Retention: cfg.Retention.Ended,
		Clock: cfg.Clock, Log: cfg.Log, Metrics: cfg.Metrics,
	})
}
