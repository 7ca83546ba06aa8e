package inmemory

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/internal/replica"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/policy"
)

// Config of a Replica. Only Database and Clock are needed.
type Config struct {
	Database *Database
	// Clock is the clock of the replica's machine. Its NewTimer is never called.
	Clock clock.Clock
	// Timing is DefaultTiming if it is zero.
	Timing Timing
	Policy policy.Config
	Quotas Quotas
	// Nodes and Devices are the sections nodes and devices of a configuration.
	Nodes   []NodeGrant
	Devices []Device

	// Outside is the restore marker, or nil. Pass the same one when the replica restarts.
	Outside *memory.Outside
	// Restrictions is the file beside that marker, or nil. Only a replica with Recovers uses it.
	Restrictions *RestrictionMarker
	// Hook suspends or fails the calls of the database. If it is nil, they run straight through.
	Hook memory.Hook
	// Scheduler suspends a call that waits for another one or for a retry. If it is nil, no call waits.
	Scheduler Scheduler

	// Recovers makes the replicas admit each other and recover from a failover, as those of the program do.
	// It needs a Scheduler, because Start may wait for a sweep of another replica. Lossless is the setting
	// store.failover.
	Recovers, Lossless bool
	// Elsewhere gets the nudge for a session that is not connected to this replica. Pass it to
	// Nudge of the other replicas. It must not block.
	Elsewhere func(Moved)
	// Committed gets the outcome of each acknowledged commit, with the defects that the rules
	// found. It must not call the replica. DatabaseConfig.Committed sees every grant and end.
	Committed func(Outcome)
	Log       *zap.Logger

	// Site is the name of the site. It is empty if the authority is no site. Link reaches the other sites.
	Site string
	Link Link
	// Domains is the restore marker of the domains, or nil. Pass the same one when the replica restarts.
	Domains *DomainMarker
}

func (c Config) withDefaults() Config {
	c.Timing = cmp.Or(c.Timing, DefaultTiming())
	c.Policy.Version = cmp.Or(c.Policy.Version, policy.DefaultConfig().Version)
	c.Log = cmp.Or(c.Log, zap.NewNop())
	if c.Scheduler == nil {
		c.Scheduler = noWaiting{}
	}
	if c.Elsewhere == nil {
		c.Elsewhere = func(Moved) {}
	}
	return c
}

// noWaiting is the Scheduler for calls that run one after the other.
type noWaiting struct{}

func (noWaiting) Sleep(time.Duration) {}
func (noWaiting) Wait(func() bool)    {}

func (c Config) joinProblems() error {
	if _, none := c.Scheduler.(noWaiting); none && c.Recovers {
		return errors.New("config: Recovers needs a Scheduler")
	}
	_, deviceProblems := inventory.Parse(c.Devices)
	return errors.Join(slices.Concat(
		problemsToErrors(deviceProblems),
		problemsToErrors(replica.PolicyProblems(c.Policy, c.Timing)),
		problemsToErrors(access.NodeProblems(c.Nodes)),
		problemsToErrors(c.Quotas.Problems()),
	)...)
}

func problemsToErrors[P policy.Problem | access.Problem](problems []P) (errs []error) {
	for _, p := range problems {
		errs = append(errs, access.Problem(p))
	}
	return errs
}
