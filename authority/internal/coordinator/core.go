package coordinator

import (
	"errors"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/authority/internal/audit"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/refusals"
	"github.com/forgeyard/concurrency/authority/internal/inventory"
	"github.com/forgeyard/concurrency/authority/internal/resethooks"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

// MaxRows is the size of the largest page, and bounds what background work reads at once.
const MaxRows = 10000

// Core is what the parts of one replica share. It is safe for concurrent use.
type Core struct {
	cfg     Config
	metrics *metrics
	wakers  wakeRegistry

	auditLog *audit.Log
	refusals *refusals.Recorder
}

// New returns a Core. It starts nothing. The engine's hooks must call Happened and Committed.
func New(cfg Config) *Core {
	if cfg.NewID == nil {
		cfg.NewID = func() string { return ulid.Make().String() }
	}
	if cfg.Sleep == nil {
		cfg.Sleep = func(d time.Duration) { <-cfg.Clock.NewTimer(d).C() }
	}
	if cfg.Devices == nil {
		cfg.Devices = &inventory.Current{}
	}
	if cfg.ResetHooks == nil {
		cfg.ResetHooks = resethooks.New(cfg.Store, cfg.Devices, cfg.NodeGrants)
	}
	return &Core{cfg: cfg, auditLog: newAuditLog(cfg), refusals: newRefusals(cfg), metrics: newMetrics(cfg.Metrics)}
}

// Config returns the configuration, with its defaults filled in.
func (c *Core) Config() Config { return c.cfg }

// ErrNotFound is returned for a thing that does not exist, and for one that belongs to a
// tenant which the caller cannot see. The caller cannot tell the two apart.
var ErrNotFound = errors.New("not found")

// IsMalformed reports whether err is a fault of the request, which a retry cannot cure.
func IsMalformed(err error) bool { return input.IsError(err) || errors.Is(err, ErrNotFound) }

// KeyPolicy returns how the operation of a key treats its keys.
func (c *Core) KeyPolicy(n idempotency.Name) idempotency.Policy {
	return c.cfg.Policies.Operation(n.Tenant, n.Operation)
}

// Facts returns the facts for a read. Nothing is decided with them.
func (c *Core) Facts(now time.Time) lease.Facts {
	return lease.Facts{
		Now: now, Generation: c.cfg.Engine.History().Generation, Pause: lease.NoPause(),
		MaxTTL: c.cfg.MaxTTL, LockDelay: c.cfg.LockDelay, Domains: c.cfg.Engine.Domains().Map(), DataLoss: c.cfg.Engine.DataLoss(),
	}
}
