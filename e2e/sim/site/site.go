package site

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Tenant owns every scope and node.
const Tenant = "acme"

// Site is an authority.
type Site struct {
	Name      string
	Judge     *judge.Judge
	Operator  *Operator
	LockWaits int // how often a transaction has met the lock of another

	agenda   *agenda.Agenda
	notes    *agenda.Notes
	dice     agenda.Dice
	policy   policy.Config
	quotas   inmemory.Quotas
	devices  []inmemory.Device
	scopes   []scope.Scope // of the story
	timing   inmemory.Timing
	database database
	replicas []*Replica
	old      int // of them
	lossless bool
	siteState

	inventoryVersion int // counts the changes of devices
}

// New starts an authority.
func New(as story.Authority, scopes []story.Scope, notes *agenda.Notes, verdict *judge.Verdict) *Site {
	s := &Site{
		Name:     as.Name,
		agenda:   notes.Agenda,
		notes:    notes,
		dice:     agenda.NewDice(as.Name, 0),
		old:      as.Old,
		lossless: as.Lossless,
		policy:   policyOf(scopes),
		quotas:   quotasOf(as),
		timing:   inmemory.DefaultTiming(),
		replicas: make([]*Replica, max(as.Replicas, 1)),
	}
	s.timing.MaxTTL, s.timing.Sweep = cmp.Or(as.MaxTTL, lease.DefaultBudget().TTL), cmp.Or(as.Sweep, s.timing.Sweep)
	if !as.Strict {
		s.policy.Scopes = []string{Tenant + "/*"}
	}
	s.Judge = judge.New(verdict, notes, s.findJudgedPolicy)
	for _, sc := range scopes {
		s.scopes = append(s.scopes, Scope(sc.Name))
		if sc.Model != "" {
			s.devices = append(s.devices, newDevice(sc.Name, sc.Model))
		}
	}
	s.noteInventory()
	if as.Site {
		s.becomeSite()
	}
	s.database.open(s, as.Pace)
	for i := range s.replicas {
		s.startReplica(i, &disk{domains: &inmemory.DomainMarker{}})
	}
	s.Operator = newOperator(s, as)
	if s.old >= len(s.replicas) {
		notes.Count(story.OnlyOlderReplicas)
	} else if s.old > 0 {
		notes.Count(story.SomeOlderReplicas)
	}
	return s
}

func policyOf(scopes []story.Scope) policy.Config {
	c := policy.DefaultConfig()
	for _, s := range scopes {
		r := policy.Rule{
			Match:            Tenant + "/" + s.Name,
			Capacity:         s.Capacity,
			MaxHold:          s.MaxHold,
			WaitTimeout:      s.WaitTimeout,
			SupersedeTimeout: s.SupersedeTimeout,
			PassFor:          &s.PassFor,
		}
		r.SupersedeCleanup = &s.Cleanup
		if s.Hard {
			r.Reservations = "hard"
		}
		if s.Delegate > 0 {
			r.Delegate, r.OnUncleanEnd = &s.Delegate, lease.FreeAfter
		}
		if s.Check {
			r.Check = "allowed"
		}
		if s.Operators {
			r.Reopen = policy.ReopenByOperators
		}
		if s.Connections {
			r.ReopenCovers = policy.CoversConnections
		}
		if s.Reconcile {
			r.OnUncleanEnd = "reconcile"
		}
		c.Rules = append(c.Rules, r)
		if s.ReopenAfter > 0 { // in a rule of its own, because the first may have a key that wins over it
			timed := policy.Rule{Match: r.Match, ReopenAfter: &s.ReopenAfter}
			if s.Interruptions {
				timed.ReopenCovers = policy.CoversInterruptions
			}
			c.Rules = append(c.Rules, timed)
		}
	}
	return c
}

func quotasOf(as story.Authority) inmemory.Quotas {
	rule := inmemory.QuotaRule{Match: Tenant}
	if as.MaxLeases > 0 {
		rule.MaxLeases = &as.MaxLeases
	}
	if as.MaxWaiting > 0 {
		rule.MaxWaiting = &as.MaxWaiting
	}
	return inmemory.Quotas{Tenants: []inmemory.QuotaRule{rule}}
}

// Scope returns the scope that a story names. It panics if the name is malformed.
func Scope(name string) scope.Scope { return must(scope.Parse(Tenant + "/" + name)) }

// NameOf is the reverse of Scope.
func NameOf(s scope.Scope) string { return strings.TrimPrefix(s.String(), Tenant+"/") }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// Devices returns the names of the devices of a model.
func (s *Site) Devices(model string) (names []string) {
	for _, d := range s.devices {
		if d.Labels["model"] == model {
			names = append(names, strings.TrimPrefix(d.Scope, Tenant+"/"))
		}
	}
	return names
}

// Replica returns the present process of a replica. Numbers wrap around.
func (s *Site) Replica(n int) *Replica { return s.replicas[n%len(s.replicas)] }

// MaxTTL is the longest ttl that a session can get at present.
func (s *Site) MaxTTL() time.Duration { return s.timing.MaxTTL }

// Do applies a verb whose subject is the authority.
func (s *Site) Do(verb story.Verb) {
	db := &s.database
	switch v := verb.(type) {
	case story.CrashReplica:
		s.Replica(v.Replica).injectFault(v, func(r *Replica) { r.crash(v.For) })
	case story.FreezeReplica:
		s.Replica(v.Replica).injectFault(v, func(r *Replica) { r.freeze(v.For) })
	case story.SlowStore:
		db.slowUntil = s.agenda.Now() + v.For
		db.slowness = v
	case story.FailStore:
		db.failUntil = s.agenda.Now() + v.For
	case story.StepStoreClock:
		s.Judge.DropExpired()
		db.stepped += v.By
		s.notes.Struck(v)
	case story.Failover:
		s.failOver(v)
	case story.ReplaceReplica:
		s.Replica(v.Replica).replace(v)
	case story.CutOffReplica:
		s.notes.Struck(v)
		s.Replica(v.Replica).cutOffUntil = s.agenda.Now() + v.For
	case story.Dump:
		s.takeDump()
	case story.Restore:
		s.restoreDump(v)
	case story.EndRecovery:
		s.Operator.endNextRecovery(false)
	default:
		s.doAsSite(verb)
	}
}

// Unfinished names something that the database still counts. It is empty when all scopes are free.
func (s *Site) Unfinished() string {
	if leases := s.Leases(); len(leases) > 0 {
		return leases[0].Holder.ID + " still holds " + leases[0].Scope.Name()
	}
	if closed := s.database.listClosedScopes(); len(closed) > 0 {
		return closed[0].Scope.Name() + " is still " + string(closed[0].State)
	}
	if waiters := s.Waiters(); len(waiters) > 0 {
		return waiters[0].Holder.ID + " is still queued"
	}
	return ""
}

// Leases lists those that have not ended.
func (s *Site) Leases() []lease.Lease { return s.database.listLeases(scope.Scope{}) }

// Waiters lists the requests in all queues.
func (s *Site) Waiters() []waitqueue.Waiter { return s.Queue(scope.Scope{}) }

// Queue lists the requests for a scope, in their order.
func (s *Site) Queue(of scope.Scope) []waitqueue.Waiter {
	return must(s.database.reader.Waiters(context.Background(), store.WaiterFilter{Scope: of}))
}

func newDevice(name, model string) inmemory.Device {
	return inmemory.Device{Scope: Scope(name).String(), Labels: map[string]string{"model": model}}
}

// ChangeInventory applies story.ListDevice or story.UnlistDevice to the configuration.
func (s *Site) ChangeInventory(verb story.Verb) {
	name := story.Subject(verb)
	isChanged := func(d inmemory.Device) bool { return d.Scope == Scope(name).String() }
	s.devices = slices.DeleteFunc(slices.Clone(s.devices), isChanged) // replicas still have the old slice
	if v, ok := verb.(story.ListDevice); ok {
		s.devices = append(s.devices, newDevice(name, v.Model))
	}
	s.inventoryVersion++
	s.noteInventory()
	s.notes.Struck(verb)
}

func (s *Site) noteInventory() {
	var listed []scope.Scope
	for _, d := range s.devices {
		listed = append(listed, must(scope.Parse(d.Scope)))
	}
	s.Judge.NoteInventory(listed)
}

// reloadInventory loads the configured devices if they have changed, and tells the judge when all replicas have them.
func (r *Replica) reloadInventory(ctx context.Context) {
	s := r.site
	if version := s.inventoryVersion; r.inventoryVersion != version {
		if err := r.ReloadDevices(ctx, s.devices); err != nil {
			s.Judge.Break("story", "the inventory is invalid: %v", err)
		}
		r.inventoryVersion = version
	}
	isBehind := func(other *Replica) bool {
		return other != nil && !other.actor.Dead() && other.inventoryVersion != s.inventoryVersion
	}
	if !slices.ContainsFunc(s.replicas, isBehind) {
		s.Judge.NoteReloaded()
	}
}

// lockTimeout is that of the Postgres store.
const lockTimeout = time.Second

var errBroken = errors.New("the connection to the database broke")

// database is the database of a site, with its clock and its speed.
type database struct {
	*memory.Database
	site       *Site
	reader     *memory.Store // for looks that take no time and never fail
	stepped    time.Duration
	dump       *dump
	restores   int
	promotion  *promotion
	began      map[any]time.Duration // of the last transaction of each task
	calledAt   map[any]time.Duration // of the request or sweep that each task serves
	committers map[any]*Replica      // of the same

	pace                 time.Duration
	slowness             story.SlowStore
	slowUntil, failUntil time.Duration
	awayUntil            time.Duration
}

func (db *database) open(s *Site, pace time.Duration) {
	db.site = s
	db.pace = pace
	db.began = map[any]time.Duration{}
	db.calledAt = map[any]time.Duration{}
	db.committers = map[any]*Replica{}
	s.Judge.Clock = db.now
	db.Database = memory.New(memory.Config{Now: db.now, Committed: db.judgeCommit, SitesSaved: s.onDomainsSaved})
	db.reader = db.Open(memory.Options{})
}

func (db *database) judgeCommit(c memory.Commit) {
	if isReplay(c) {
		if len(c.Granted) > 0 {
			db.site.notes.Count(story.FailoverReplayed)
		}
		return
	}
	db.site.Judge.TransactionBegan = db.began[db.site.agenda.Running()]
	db.site.Judge.CallBegan = cmp.Or(db.calledAt[db.site.agenda.Running()], db.site.Judge.TransactionBegan)
	db.site.Judge.Committed(db.judgeRestrictions(c))
}

func (db *database) now() time.Time { return agenda.Date(db.site.agenda.Now() + db.stepped) }

// drawStepDuration returns how long a step takes. The reads of a sweep take no time unless the database is slow.
func (db *database) drawStepDuration(p memory.Point) time.Duration {
	s := db.site
	isSlow := s.agenda.Now() < db.slowUntil
	switch {
	case isSlow && !db.slowness.Commits:
		s.notes.Struck(story.SlowStore{})
		return s.dice.UpTo(db.slowness.By)
	case isSlow && waitsForSync(p):
		s.notes.Struck(story.SlowStore{})
		return db.slowness.By
	case p.Call == "Transact", p.Call == "Heartbeat", p.Call == "Set", p.Call == "RegisterReplica", p.Call == "SaveSites", p.Call == "ReadSites" && s.other != nil:
		return s.dice.UpTo(db.pace)
	}
	return 0
}

// waitsForSync reports whether a real database waits for its disk at a step. A single statement has no
// step for its commit, so its response is late instead.
func waitsForSync(p memory.Point) bool {
	switch p.Call {
	case "Heartbeat", "Renew", "SeeNode", "CountClockStep":
		return p.Step == memory.StepCommit || p.Step == memory.StepAnswer
	}
	return p.Step == memory.StepCommit
}

// shouldFail reports whether a step fails.
func (db *database) shouldFail() bool {
	if db.site.agenda.Now() < db.awayUntil {
		db.site.notes.Struck(story.StoreAway{})
		return true
	}
	if s := db.site; s.agenda.Now() < db.failUntil && s.dice.OneIn(4) {
		s.notes.Struck(story.FailStore{})
		return true
	}
	return false
}

// listLeases lists those that have not ended, of one scope or of all.
func (db *database) listLeases(of scope.Scope) []lease.Lease {
	return must(db.reader.Leases(context.Background(), store.LeaseFilter{Scope: of}))
}

func (db *database) listClosedScopes() []lease.Record {
	const all = 100
	return must(db.reader.Closed(context.Background(), all))
}
