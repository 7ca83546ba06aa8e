package sidecartest

import (
	"cmp"
	"context"
	"crypto/rand"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/declared"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi"
	"github.com/forgeyard/concurrency/sidecar/internal/once"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/keptrelease"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Machine is the environment in which the parts of a sidecar run.
type Machine struct {
	Node        string
	Dir         string
	Clock       clock.Clock
	EffectClock clock.Clock // of the journal; nil: Clock
	Log         *zap.Logger
	Authority   interface {
		localapi.Authority
		once.Authority
	}

	Budget        lease.Budget
	Grace         time.Duration
	SettleTimeout time.Duration
	Cleaner       keeper.Cleaner // as in Options
	Patience      time.Duration  // as in Options
	OwnsScopes    func() bool    // as in Options
}

// Parts are the components of a sidecar. Sidecar and package clienttest assemble them.
type Parts struct {
	Journal  *journal.Journal
	Gate     *gate.Gate
	Keeper   *keeper.Keeper
	Attempts *once.Attempts

	t       T
	machine Machine
	cache   *cache.Cache
	kept    *localapi.KeptReleases
}

// lockFile is the same at every start, which lets a restarted sidecar resume its session.
var lockFile = lease.LockFile{Device: 1, Inode: 1}

// Open opens the files and connects the parts. The caller runs Keeper and Attempts.
func Open(t T, m Machine) *Parts {
	p := &Parts{t: t, machine: m, Gate: gate.New(m.Clock)}
	boot, err := clock.BootID()
	require.NoError(t, err)
	p.cache, _, err = cache.Open(cache.Config{Dir: m.Dir, Now: m.Clock.Now()})
	require.NoError(t, err)
	p.Journal, err = journal.Open(journal.Config{Path: filepath.Join(m.Dir, "journal.db"), Clock: cmp.Or(m.EffectClock, m.Clock), Log: m.Log})
	require.NoError(t, err)
	p.kept = &localapi.KeptReleases{Folder: keptrelease.In(m.Dir), Effects: p.Journal, Gate: p.Gate, Clock: cmp.Or(m.EffectClock, m.Clock), Log: m.Log}
	p.Keeper, err = keeper.New(keeper.Config{
		Node: m.Node, BootID: boot, Budget: m.Budget, Grace: m.Grace, SettleTimeout: m.SettleTimeout, Cache: p.cache, LockFile: lockFile, Gate: p.Gate, Effects: p.Journal,
		Clock: m.Clock, Log: m.Log, Registerer: prometheus.NewRegistry(), KeptReleases: p.kept.Restore,
		Alive: observe.MayRun, Children: localapi.Children, Kill: localapi.KillCommand, Search: localapi.SearchProcesses, Cleaner: m.Cleaner,
	}, rand.Text())
	require.NoError(t, err)
	p.Attempts, err = once.New(once.Config{Node: m.Node, BootID: boot, Authority: m.Authority, Cache: p.cache, Clock: m.Clock, Log: m.Log, Timeout: m.Patience})
	require.NoError(t, err)
	return p
}

// LocalAPI returns the server of the local API over the parts.
func (p *Parts) LocalAPI(baseURLs, addresses func(ownership.Key) map[string]string) *localapi.Server {
	m := p.machine
	effects := declared.New(declared.Config{
		Gate: p.Gate, Journal: p.Journal, Clock: m.Clock, Log: m.Log, Registerer: prometheus.NewRegistry(),
		Intents: egress.Intents{Node: m.Node, Journal: p.Journal, Confirmer: p.Keeper, Log: m.Log, TTL: m.Budget.TTL},
	})
	return localapi.New(localapi.Config{
		Node: m.Node, Software: "test", MaxPause: m.Grace, Keeper: p.Keeper, Effects: journalEffects{p.Journal}, Declared: effects, Keys: p.Attempts,
		BaseURLs: baseURLs, Addresses: addresses, Authority: m.Authority, Clock: m.Clock, Log: m.Log, CountAdmitted: p.Gate.CountAdmitted, Term: p.Gate.Term,
		AwaitVerdict: p.Gate.AwaitVerdict, ListJobHolds: p.Gate.ListJobHolds, KeptReleases: p.kept,
		Tenants: func() []string { return tenants }, Proxy: func() string { return "127.0.0.1:9" }, Uplink: func() string { return "127.0.0.1:8" },
		CheckOwner: func(ctx context.Context, _ []string) (bool, string, error) {
			if err := m.Authority.Connected(ctx); err != nil {
				return false, "", err
			}
			return m.OwnsScopes != nil && m.OwnsScopes(), "it is not the owner", nil
		},
	})
}

// Close closes the files. Stop everything that uses the parts first.
func (p *Parts) Close() {
	require.NoError(p.t, p.Journal.Close())
	require.NoError(p.t, p.cache.Close())
}

// journalEffects adapts the journal to localapi.Effects.
type journalEffects struct{ *journal.Journal }

// Effects implements localapi.Effects.
func (j journalEffects) Effects(scope, state string, limit int) []effect.Effect {
	return j.List(journal.Filter{Scope: scope, State: effect.State(state), Limit: limit})
}

// Reconcile implements localapi.Effects.
func (j journalEffects) Reconcile(r lease.Resolution) {
	j.Journal.Reconcile(r.Effect, r.Outcome, r.Seen)
}
