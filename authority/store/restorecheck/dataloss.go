package restorecheck

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// Skipped is added to the commits of the other replicas after a planned switchover, which may
// lose renewals. No replica commits more than that between two of them.
const Skipped = 1 << 40

// unseenRaises is how many generations a failover with data loss skips. A replica that only the lost
// part knew may have raised the generation. A site skips none, because a takeover has to outbid it.
const unseenRaises = 8

// Kept returns how long the start of inc keeps the row of a replica that is not renewed.
func Kept(inc store.Incarnation) time.Duration { return max(store.IncarnationKept, 10*inc.Live) }

// Found is what a database holds when a replica starts.
type Found struct {
	store.ReplicaStatus // Now, Generation, Identity, DataLossAt, Pausing, ReclaimsIn, and whether a switchover is prepared
	Authority           string
	Stored              store.Identity // at the last start
	UnsureAt            time.Time      // when a replica started with a doubt
	Silence             store.Silence  // without LostAt, Pausing and Outside

	Others  int        // live replicas beside this one
	Commits *int64     // of the replica that the restore marker names; nil: its row is gone
	Newest  *time.Time // last commit of any other replica
}

// wasUsed reports whether an authority has ever worked with the database.
func (f Found) wasUsed() bool { return f.Stored.System != "" }

// Decision is what the store returns, and what it writes.
type Decision struct {
	Status store.ReplicaStatus
	Why    string // what shows the data loss, for operators
	// Authority is the id that the database must have. See ChooseAuthority.
	Authority string

	// The store keeps both times. ReplicaStatus.DataLossAt is the later one.
	DataLossAt, UnsureAt time.Time
}

// Decide raises the generation when data may have been lost, and at every start that sees no other
// live replica (DESIGN 3, Epoch 3). last is the restore marker. first says that this process has
// not registered before. It fails with *ForeignStoreError.
func Decide(f Found, inc store.Incarnation, last Record, first bool) (Decision, error) {
	authority, err := ChooseAuthority(last.Authority, f.Authority, f.Generation, inc)
	if err != nil {
		return Decision{}, err
	}
	f.Authority = authority
	d, err := decideGeneration(f, inc, last, first)
	d.Authority = authority
	return d, err
}

// decideGeneration is Decide for the database of the replica's own authority.
func decideGeneration(f Found, inc store.Incarnation, last Record, first bool) (Decision, error) {
	var c markerComparison
	// A replica has no witness if it was only paused for long, or has seen another identity.
	usesReissuedGeneration := inc.Used != 0 && last.isGenerationReissued(f)
	if first || inc.Witness != 0 || usesReissuedGeneration {
		c = last.compareWithDatabase(f, inc.Live)
	}
	if inc.Doubt != "" {
		c.doubt, f.Others = inc.Doubt, 0
	}
	st, d := f.ReplicaStatus, Decision{DataLossAt: f.DataLossAt, UnsureAt: f.UnsureAt}
	st.Now = st.Now.UTC()
	announced := st.Switchover && f.Stored.System == st.Identity.System && f.Stored.Timeline != st.Identity.Timeline
	isSuspected, isDataLoss := f.detectDataLoss(inc, c, announced)
	st.MayHaveLostData = isDataLoss
	st.Failover = isDataLoss && f.isFailover(inc, c)
	st.Longest = f.silenceWithMarker(last).Longest(inc, st.Now, st.MayHaveLostData || c.doubt != "")
	switch {
	case st.MayHaveLostData:
		d.DataLossAt, d.Why = st.Now, f.dataLossReason(inc, c)
	case c.doubt != "" && f.Others == 0:
		d.UnsureAt, st.Doubt = st.Now, c.doubt // this replica waits, and each that starts meanwhile
	}
	st.Switchover, st.DataLossAt = announced, laterOf(d.DataLossAt, d.UnsureAt)
	st.Verified, st.Predecessor = c.doubt == "" && !st.MayHaveLostData, last.Replica
	st.Pausing = st.Pausing || st.MayHaveLostData || st.Doubt != ""
	if f.Others == 0 || isSuspected {
		seen := max(inc.Witness, inc.Used, c.former)
		isLossyFailover := st.MayHaveLostData && f.Stored.Timeline != st.Identity.Timeline
		if isLossyFailover && inc.Joins && st.Domains == "" {
			seen = max(seen, st.Generation) + unseenRaises
		}
		raised, err := epoch.Raise(st.Generation, seen, st.Now)
		if err != nil {
			return Decision{}, fmt.Errorf("raise generation: %w", err)
		}
		st.Generation, st.Raised = raised, true
	}
	d.Status = st
	d.Status.ReclaimsIn = f.nextReclaimsIn(inc, st)
	return d, nil
}

// detectDataLoss reports whether anything suggests a data loss, and whether it counts as one. A new database,
// an announced switchover and a recovered failover suggest one too.
func (f Found) detectDataLoss(inc store.Incarnation, c markerComparison, announced bool) (isSuspected, isDataLoss bool) {
	isRequested, isOlderCopy := inc.Recover != "", c.older != ""
	ahead := (inc.Witness != 0 && inc.Witness >= f.Generation) || max(inc.Used, c.former) > f.Generation
	isCertain := ahead || isRequested
	isSuspected = isCertain || isOlderCopy || f.Stored != f.Identity

	intact := announced || inc.Recovered == store.Recovered{Identity: f.Identity, Generation: f.Generation}
	isExplained := intact && !isCertain
	hasHistory := f.wasUsed() || isOlderCopy || isRequested
	return isSuspected, isSuspected && hasHistory && !isExplained
}

// isFailover reports whether a data loss is known to be a failover. A restore to a point in time makes a new
// timeline too. So a replica must also know that the timeline lacks few of its commits, or none.
func (f Found) isFailover(inc store.Incarnation, c markerComparison) bool {
	isNewTimeline := f.Stored.System == f.Identity.System && f.Stored.Timeline != f.Identity.Timeline
	if !isNewTimeline || inc.Recover != "" {
		return false
	}
	markerHasNoLoss := c.former != 0 && c.older == "" && c.doubt == ""
	return markerHasNoLoss || inc.FailedOverTo == f.Identity
}

// nextReclaimsIn allows no reclaims during the pause after an earlier data loss that has allowed none. A node
// may not have heard of that one yet.
func (f Found) nextReclaimsIn(inc store.Incarnation, st store.ReplicaStatus) epoch.Generation {
	isLossInSameSystem := st.MayHaveLostData && f.Stored.System == st.Identity.System
	isPausedWithoutReclaims := f.Pausing && f.ReclaimsIn != f.Generation
	if isLossInSameSystem && inc.MayReclaim && !isPausedWithoutReclaims {
		return st.Generation
	}
	return f.ReclaimsIn
}

func (f Found) silenceWithMarker(last Record) store.Silence {
	s := f.Silence
	s.LostAt, s.Pausing = laterOf(f.DataLossAt, f.UnsureAt), f.Pausing
	if last.Authority == f.Authority {
		s.Outside = last.Longest
	}
	return s
}

func (f Found) dataLossReason(inc store.Incarnation, c markerComparison) string {
	switch {
	case inc.Recover != "":
		return "recovery was requested: " + inc.Recover
	case f.Stored.System != f.Identity.System:
		return fmt.Sprintf("the database is another one: system %s, was %s", f.Identity.System, f.Stored.System)
	case f.Stored.Timeline != f.Identity.Timeline:
		return fmt.Sprintf("the database is on timeline %s, was on %s", f.Identity.Timeline, f.Stored.Timeline)
	case c.older != "":
		return "an older copy of the database was restored: " + c.older
	}
	return fmt.Sprintf("generation %d was seen, the database had %d", max(inc.Witness, inc.Used), f.Generation)
}

func laterOf(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
