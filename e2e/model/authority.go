package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/e2e/model/memo"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
)

// authority is one real replica with its database.
type authority struct {
	server
	clocks        clocks
	db            *inmemory.Database
	reader        *memory.Store
	dump          *memory.Snapshot
	restoreMarker memory.Outside
	intern        func(response) *response

	issued   epoch.Epoch // the highest ever
	granted  epoch.Epoch // the last that a lease had
	accepted epoch.Epoch // a person has accepted what leases up to this one have left
	restored bool
	decision decision // of the present move
}

// decision is what a move has caused at the authority.
type decision struct {
	response *response
	pushed   packet      // a grant to a waiter; zero: none
	granted  epoch.Epoch // zero: nothing
	broken   error
}

// authorityView is what the judge sees of the authority.
type authorityView struct {
	held     []epoch.Epoch // of the leases that have not ended, and of their uses
	issued   epoch.Epoch   // of the last grant, also if a restore has lost it
	accepted epoch.Epoch
	restored bool
}

// newAuthority returns one whose first expiry pause is over.
func newAuthority(cfg *Config) *authority {
	a := &authority{cfg: cfg, intern: memo.Interner[response]()}
	pushes := memo.Interner[request]()
	a.push = func(to connection, news node.News) {
		if len(news.Grants) > 0 {
			a.decision.pushed = packet{pushes(request{connection: to, kind: Pushed}), a.intern(response{event: news})}
		}
	}
	a.db = inmemory.NewDatabase(inmemory.DatabaseConfig{Now: a.clocks.Now, Committed: a.checkEpochs})
	a.reader = a.db.Open(memory.Options{})
	a.start(cfg.MaxTTL)
	a.advanceTime(cfg.MaxTTL + cfg.Rule.LockDelay)
	return a
}

// Apply implements memo.Program.
func (a *authority) Apply(m Move) decision {
	switch m.Verb {
	case Pass:
		a.advanceTime(m.By)
	case Deliver:
		got, err := a.serveRequest(m.packet.request)
		a.decision.response = a.intern(got)
		a.recordError(err)
	case Force, Accept:
		a.forceRelease(m.Verb == Accept)
	case StepStore:
		a.clocks.offset += m.By
	case Raise: // the former replica is dropped: Kill would close a channel that other states still use
		a.clocks.uptime += time.Microsecond // longer than it counts as live
		a.start(cmp.Or(m.By, a.replica.Timing().MaxTTL))
	case Dump:
		a.dump = new(a.db.Snapshot())
	case Restore:
		a.restoreDump(memory.Dump)
	case FailOver:
		a.restoreDump(memory.Failover)
	case FailOverAlone:
		a.failOverAlone()
	case RestoreUnmarked:
		a.restoreDump(memory.FileCopy)
		a.restoreMarker = memory.Outside{}
		a.clocks.uptime += time.Microsecond
		a.start(a.cfg.MaxTTL)
	}
	d := a.decision
	a.decision = decision{}
	return d
}

// View implements memo.Program.
func (a *authority) View() authorityView {
	r := authorityView{issued: a.granted, accepted: a.accepted, restored: a.restored}
	for _, l := range a.listLeases(store.LeaseFilter{}) {
		for e := l.FirstEpoch(); e <= l.Epoch; e++ {
			r.held = append(r.held, e)
		}
	}
	return r
}

func (a *authority) start(maxTTL time.Duration) {
	rule, timing := a.cfg.enforcedRule(), inmemory.DefaultTiming()
	timing.MaxTTL = maxTTL
	timing.LockDelay = rule.LockDelay
	timing.SweepGrace = maxTTL
	timing.Interval = 24 * time.Hour // it sweeps once for each Pass, which must not look like an outage
	timing.Sweep = time.Nanosecond   // the former replica counts as dead at once, so a start raises the generation
	a.replica = must(inmemory.New(inmemory.Config{
		Database:  a.db,
		Clock:     &a.clocks,
		Timing:    timing,
		Outside:   &a.restoreMarker,
		Policy:    policy.Config{Rules: []policy.Rule{rule}},
		Committed: a.checkDefects,
		Recovers:  a.cfg.Recovers,
		Scheduler: instantScheduler{},
	}))
	a.conns = map[connection]*nodetest.Conn{}
	a.recordError(a.replica.Start(context.Background()))
}

// instantScheduler suspends no call. The only replica has nobody to wait for.
type instantScheduler struct{}

func (instantScheduler) Sleep(time.Duration) {}
func (instantScheduler) Wait(func() bool)    {}

func (a *authority) advanceTime(d time.Duration) {
	a.clocks.uptime += d
	a.replica.Sweep(context.Background())
}

// forceRelease force-releases the present lease. With accept it also opens a scope that has none.
func (a *authority) forceRelease(accept bool) {
	if !accept && len(a.View().held) == 0 {
		return
	}
	ctx := context.Background()
	r := inmemory.ForceRelease{CommandID: a.replica.NewID(), Scope: scopeName, Reason: "stuck", AcceptUnreconciled: accept}
	for _, l := range a.listLeases(store.LeaseFilter{Ended: true}) {
		r.Epoch = max(r.Epoch, l.Epoch)
	}
	for _, closed := range must(a.reader.Closed(ctx, 1)) {
		r.Epoch = closed.Epoch
	}
	before := a.issued
	if got, _, err := a.replica.Operators.ForceRelease(ctx, inmemory.Admin("op2"), r); accept && err == nil && got.Code != lease.Rejected {
		a.accepted = before
	}
}

func (a *authority) restoreDump(how memory.Method) {
	if a.dump == nil {
		return
	}
	a.db.Restore(*a.dump, how)
	a.restored = true
}

// failOverAlone adds a dead member to the dump, and fails over to it.
func (a *authority) failOverAlone() {
	if a.dump == nil {
		return
	}
	ctx := context.Background()
	a.db.Restore(*a.dump, memory.FileCopy)
	dead := a.db.Open(memory.Options{})
	must(dead.RegisterReplica(ctx, store.Incarnation{ID: "dead", Live: time.Hour, Joins: true}))
	a.recordError(dead.ChangeRoster(ctx, func(store.Roster) []store.ReplicaRow {
		return []store.ReplicaRow{{ID: "dead", Membership: store.Member}}
	}))
	a.dump = new(a.db.Snapshot())
	a.restoreDump(memory.Failover)
}

func (a *authority) listLeases(f store.LeaseFilter) []lease.Lease {
	return must(a.reader.Leases(context.Background(), f))
}

func (a *authority) recordError(err error) { a.decision.broken = errors.Join(a.decision.broken, err) }

func (a *authority) checkEpochs(c memory.Commit) {
	if hasAuditLine(c, "failover-recovered") {
		a.restored = false // the database must have every lease again
		return
	}
	for _, l := range c.Granted {
		if slices.ContainsFunc(c.Ended, func(d lease.Lease) bool { return d.EndReason == lease.Converted && d.Delegates(l.Epoch) }) {
			a.granted = l.Epoch // no new holder
			continue
		}
		if l.Epoch == a.granted && hasAuditLine(c, "lease-reclaimed") { // the last holder again
			continue
		}
		if l.FirstEpoch() <= a.issued {
			a.recordError(fmt.Errorf("epoch %d is issued after %d (I2)", l.Epoch, a.issued))
		}
		a.decision.granted = l.Epoch
		a.granted = l.FirstEpoch()
		a.issued = max(a.issued, l.Epoch)
	}
	for _, s := range c.Scopes {
		a.issued = max(a.issued, s.Epoch)
	}
}

func hasAuditLine(c memory.Commit, action string) bool {
	return slices.ContainsFunc(c.Audit, func(line lease.Audit) bool { return line.Action == action })
}

// checkDefects reports each change that lease.Validate has refused.
func (a *authority) checkDefects(o inmemory.Outcome) {
	for i := range o.Results {
		a.recordError(o.Results[i].Defect)
	}
}
