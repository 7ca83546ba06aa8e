package replica

import (
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/internal/fleet/resethooks"
	"github.com/forgeyard/concurrency/authority/store"
)

// Config of a replica.
type Config struct {
	// Core lacks the fields that Assemble fills in: the engine, the policies and the figures.
	Core              coordinator.Config
	Policies          *Policies
	Retention         Retention
	DomainMarker      domaincache.RestoreMarker // the restore marker of the domains; may be nil
	RestrictionMarker engine.RestrictionMarker  // may be nil

	Recovers, Lossless bool // see engine.Options

	Scheduler engine.Scheduler     // nil: the replica has goroutines
	Committed func(decide.Outcome) // called after each acknowledged commit; may be nil
}

// Assemble connects an engine and a coordinator. It starts nothing.
func Assemble(cfg Config) (*engine.Engine, *coordinator.Core) {
	var core *coordinator.Core
	c := cfg.Core
	t := cfg.Policies.timing
	keep := cfg.Retention
	c.Devices = &inventory.Current{}
	c.ResetHooks = resethooks.New(c.Store, c.Devices, c.NodeGrants)
	policies := PoliciesWithHooks{Policies: cfg.Policies, Hooks: c.ResetHooks}
	e := engine.New(c.Store, engine.Options{
		Policies:          policies.Of,
		MaxTTL:            t.MaxTTL,
		LockDelay:         t.LockDelay,
		Interval:          t.Interval,
		Aging:             t.Aging,
		Live:              t.Live(),
		Clock:             c.Clock,
		Sealer:            c.Sealer,
		Incarnation:       c.Incarnation,
		Scheduler:         cfg.Scheduler,
		DomainMarker:      cfg.DomainMarker,
		RestrictionMarker: cfg.RestrictionMarker,
		Devices:           c.Devices,
		MayAcquire:        c.NodeGrants.MayAcquire,
		Recovers:          cfg.Recovers,
		Lossless:          cfg.Lossless,
		Log:               c.Log.Named("engine"),
		Metrics:           c.Metrics,
		OnEvents:          func(ev decide.Events) { core.RecordEvents(ev) },
		OnCommit: func(commands []decide.Command, out decide.Outcome) {
			if cfg.Committed != nil {
				cfg.Committed(out)
			}
			core.HandleCommit(commands, out)
		},
	})
	c.Engine = e
	c.Policies = policies
	c.Serial = cfg.Scheduler != nil
	c.Log = c.Log.Named("coordinator")
	if c.Serial {
		c.Sleep = cfg.Scheduler.Sleep
	}
	c.MaxTTL = t.MaxTTL
	c.LockDelay = t.LockDelay
	c.SweepGrace = t.SweepGrace
	c.Retention = store.Retention{Commands: keep.Commands, Ended: keep.Ended, Audit: keep.Audit}
	core = coordinator.New(c)
	return e, core
}
