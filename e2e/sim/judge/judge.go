package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Judge watches one authority. Use New.
type Judge struct {
	*Verdict
	Grants int    // to sidecars
	Site   string // for notes and verdicts; empty: the authority is no site

	Clock            func() time.Time // of the database
	TransactionBegan time.Duration    // of the one that commits
	CallBegan        time.Duration    // the request or sweep that runs that transaction

	notes        *agenda.Notes
	policy       func(scope.Scope) lease.Policy
	grants       map[grantKey]*Grant
	uses         map[grantKey]*Grant // that nodes have granted under delegations
	scopes       map[scope.Scope]*ledger
	blocked      []scope.Scope
	reservations []reservation.Reservation
	requests     map[string]request // by lease
	waiting      []*waitqueue.Waiter
	partner      *Judge // of the other site
	closures     []*Closure
	refusedBy    map[string]reservation.Reservation // by the detail of the response
	executions   []execution
	hooks        hooks
	inventories  []inventory // oldest first
	clonedNodes  map[string]bool
	lostCovers   map[string]bool          // by lease id
	storedAt     map[string]time.Duration // by effect; see NoteStored

	sessions           []keptSession // written since the last data loss
	sessionsBeforeLoss []keptSession

	hasLostHistory bool // by a restore or a failover that no recovery has undone
	losses
}

// grantKey names a grant. After a restore, the id of a lease can be granted again.
type grantKey struct {
	lease string
	epoch epoch.Epoch
}

// Grant is a lease that was committed.
type Grant struct {
	lease      lease.Lease
	ledger     *ledger
	judge      *Judge
	number     int     // among the grants of its scope
	successor  *Grant  // the next grant of one of its slots
	handedOnBy *Grant  // whose traces it has taken over
	lost       Storage // that know nothing of it any more
	excused    bool    // nobody has to check what it leaves
	undone     bool    // a recovery has left it out
	acted      bool    // something has acted under it
	isShared   bool
	unrecorded bool // both sites have forgotten its generation

	grantedAt, endedAt time.Duration
	accountedAt        time.Duration // by its node; zero: not yet
	reportedAt         time.Duration // see NoteContact; zero: not since the last restore
	lowered            bool          // an operator has taken its ordinal back
	ended              bool
	givenBack          bool       // its pipeline has given the scope back
	result             durability // of the lease, and of what its release says

	hasLateOrdinal   bool // the authority has taken its ordinal without a release
	isSuccessLowered bool // an operator has lowered the ordinal since then

	remote remoteWork

	isOfUnknownNode bool // the database has lost it, and its node too
	isLostWithNode  bool // a failover has done so
	isNodeAwaited   bool // a replica that knows its node has merged in time, since the last data loss

	isUnlisted   bool // see classifyName
	maySkipReset bool
	wasReset     bool   // a reset hook has succeeded under it
	undoes       *touch // the last one before its reset hook began

	grantedOrdinal uint64 // a lease that its node has restored has none

	recordedSuccess uint64 // the highest successful ordinal in the record of its scope, at the grant
	startedOrdinal  uint64 // 0: it outdates no other build before its success
	isTakenBack     bool   // an operator has lowered the ordinal since the grant
	mayStayAtSite   bool   // its site may have been a former owner

	delegation *Grant // of a use
	lastUse    *Grant // of a delegation
	announced  bool   // the response to a freeze has named this delegation
}

// String names the grant in notes and verdicts.
func (g *Grant) String() string {
	if d := g.delegation; d != nil {
		return fmt.Sprintf("use %d under %s", g.lease.Epoch-d.lease.FirstEpoch()+1, d)
	}
	return fmt.Sprintf("lease %d of %s%s", g.number, g.lease.Scope.Name(), g.ledger.at)
}

// Scope returns what was granted.
func (g *Grant) Scope() scope.Scope { return g.lease.Scope }

// ledger is the truth about one scope.
type ledger struct {
	policy  lease.Policy
	state   lease.ScopeState
	all     []*Grant
	held    []*Grant // in the database
	undone  []*Grant // by a recovery; they are not in all
	last    map[int]*Grant
	traces  []trace
	touch   *touch // that no reset has followed
	crossed bool   // its epochs at the two sites have no order
	unseen  bool   // nobody has looked since a take-over
	at      string // names the site

	awaitsReports      bool // a data loss keeps the scope closed
	awaitsReportsSince time.Duration

	survivors []*Survivor
	successes []success
	lowerings []*lowering
	found     []foundSuccess
	closures  []*closureFact
}

// New returns a judge that writes to verdict.
func New(verdict *Verdict, notes *agenda.Notes, policy func(scope.Scope) lease.Policy) *Judge {
	return &Judge{
		Verdict:     verdict,
		notes:       notes,
		policy:      policy,
		takenOverAt: map[string]time.Duration{}, restrictions: newRestrictions(),
		Clock:     func() time.Time { return agenda.Date(notes.Agenda.Now()) },
		grants:    map[grantKey]*Grant{},
		uses:      map[grantKey]*Grant{},
		scopes:    map[scope.Scope]*ledger{},
		storedAt:  map[string]time.Duration{},
		requests:  map[string]request{},
		refusedBy: map[string]reservation.Reservation{},
	}
}

// Grant finds a lease. It returns nil for one that was never granted.
func (j *Judge) Grant(id string, e epoch.Epoch) *Grant {
	return cmp.Or(j.uses[grantKey{id, e}], j.grants[grantKey{id, e}])
}

func (j *Judge) ledgerOf(s scope.Scope) *ledger {
	if j.scopes[s] == nil {
		j.scopes[s] = &ledger{policy: j.policy(s), state: lease.Open, last: map[int]*Grant{}, at: j.siteSuffix()}
	}
	return j.scopes[s]
}

// siteSuffix returns the words that name the site in a note.
func (j *Judge) siteSuffix() string {
	if j.Site == "" {
		return ""
	}
	return " at " + j.Site
}

// AnyBlocked reports whether such a scope was ever blocked.
func (j *Judge) AnyBlocked(such func(scope.Scope) bool) bool {
	return slices.ContainsFunc(j.blocked, such)
}

// Committed judges a transaction.
func (j *Judge) Committed(c memory.Commit) {
	for i := range c.Leases {
		j.noteLeaseChange(&c.Leases[i], c.Granted)
	}
	j.noteAccounts(c.Audit)
	j.countDelegations(c.Audit)
	j.countResets(c.Audit)
	j.noteTouches(&c)
	for _, r := range c.Scopes {
		j.applyReopenAfter(r)
		j.noteWaitForReports(r)
		if of := j.ledgerOf(r.Scope); of.state != r.State {
			of.state, j.blocked = r.State, append(j.blocked, r.Scope)
			j.notes.Say("%s%s is %s", r.Scope.Name(), of.at, r.State)
		}
		j.judgeOrdinal(r, &c)
		if hasAuditLine(c.Audit, "reopen-unreconciled", r.Scope) { // also over what only a lost part of the history knew
			j.Accepted(r.Scope, r.Epoch)
		}
	}
	j.trackReservations(c.Reservations, func() { j.grantedAll(&c) })
	j.noteReclaims(c.Audit)
	j.checkQueues(c.Granted, c.Waiters)
}

func (j *Judge) grantedAll(c *memory.Commit) {
	for _, l := range c.Granted {
		if g := j.grants[grantKey{l.ID, l.Epoch}]; g != nil && isReclaimed(c.Audit, l) {
			j.checkReclaim(g)
		} else if g == nil || l.State != lease.Ended { // otherwise a node has reported a lease that the database had lost
			j.noteGrant(l, c)
		}
	}
}

func (j *Judge) noteLeaseChange(l *lease.Lease, granted []lease.Lease) {
	g := j.grants[grantKey{l.ID, l.Epoch}]
	if g == nil {
		return
	}
	if l.State != g.lease.State && l.EndReason != "" {
		j.notes.Say("%s is %s: %s", g, l.State, l.EndReason)
	}
	g.grantedOrdinal = max(g.grantedOrdinal, g.lease.Ordinal)
	g.lease = *l
	g.noteStop()
	j.checkKeepEnds(g, granted)
	j.checkSharedEnd(g)
	j.checkIdleJob(g)
	if l.State == lease.Ended && !g.ended {
		g.ended, g.endedAt = true, j.now()
	}
	if l.State == lease.Ended {
		g.ledger.held = slices.DeleteFunc(g.ledger.held, func(held *Grant) bool { return held == g })
	}
}

func (j *Judge) noteGrant(l lease.Lease, by *memory.Commit) {
	of := j.ledgerOf(l.Scope)
	g := &Grant{
		lease:     l,
		ledger:    of,
		judge:     j,
		number:    len(of.all) + 1,
		grantedAt: j.now(),
		ended:     l.State == lease.Ended,
		endedAt:   j.now(),
		isShared:  j.requests[l.ID].isShared,
	}
	j.notes.Say("%s is granted to %s", g, l.Holder.ID)
	if use := j.uses[grantKey{l.ID, l.Epoch}]; use != nil {
		j.noteConversion(g, use)
		return
	}
	if l.Purpose == lease.Reconcile {
		of.noteClaim()
	}
	j.classifyName(g)
	j.checkEpoch(g)
	j.judgeStartedOrdinal(g, by)
	j.checkOtherSite(g)
	j.checkAllScopesGranted(g, by.Granted)
	j.grants[grantKey{l.ID, l.Epoch}], of.all = g, append(of.all, g)
	j.checkKeepBegins(g)
	j.checkNobodyBetween(g, by.Leases)
	if l.State == lease.Ended { // by the same transaction
		if l.IsKeep() { // a job that waited may continue it
			of.setLastGrant(g)
		}
		return
	}
	j.checkSlotsFree(g)
	j.checkReserved(g, by.Reservations)
	j.checkNotFrozen(g, j.TransactionBegan)
	j.checkJobNotFrozen(g, j.TransactionBegan)
	j.checkTraces(g, by.Ended)
	j.checkTimeAfterInterruption(g)
	j.checkBlockAfterJob(g, by.Ended)
	j.checkInService(g)
	of.setLastGrant(g)
	of.held = append(of.held, g)
	if l.Session != "" {
		j.Grants++
	}
}

// Verdict is the first promise that a history has broken. The zero value says that all were kept.
type Verdict struct {
	Promise string // I5, for example
	How     string
	format  string // of How
}

// Broken reports whether there is one.
func (v Verdict) Broken() bool { return v.Promise != "" }

// String returns the promise and how it was broken.
func (v Verdict) String() string { return v.Promise + ": " + v.How }

// Like reports whether two histories break a promise in the same way, whatever the names and numbers.
func (v Verdict) Like(other Verdict) bool {
	isSameKind := v.Promise == other.Promise && v.format == other.format
	return isSameKind && (v.Promise != "panic" || v.How == other.How)
}

// Break records a broken guarantee, unless an earlier one is recorded.
func (v *Verdict) Break(guarantee, format string, args ...any) {
	if !v.Broken() {
		*v = Verdict{guarantee, fmt.Sprintf(format, args...), format}
	}
}
