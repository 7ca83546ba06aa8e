package recovery

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Lost is what one replica knows and the database may lack.
type Lost struct {
	Commits   []Commit // in their order
	Sets      map[string]uint64
	Claims    []lease.Lease
	Effects   []lease.Evidence
	Decisions []NodeDecision
}

// endsWork reports whether l has a decision that stops a holder, such as a force release or a revocation.
func (l Lost) endsWork() bool {
	stopsHolder := func(l lease.Lease) bool {
		return l.IsEnding() || (l.State == lease.Live && l.SupersededBy != "")
	}
	return len(l.Decisions) > 0 || slices.ContainsFunc(l.Commits, func(c Commit) bool {
		return slices.ContainsFunc(c.Changes.Leases, stopsHolder)
	})
}

// checkIn is the stored form of store.ReplicaRow.CheckIn.
type checkIn struct {
	Identity store.Identity // the database for which the check-in was made
	Short    bool           // the database lacks commits of the replica
	Problem  string         // why the replica cannot say that the logs have everything; empty: it can
	Lost
}

// skippedCommits is added to the commits of a replica that checks in. A late response from the former
// timeline then cannot put its count above that of its row.
const skippedCommits = 1 << 20

// IsFailover reports whether the database is on a new timeline that no replica has registered with.
func IsFailover(r store.Roster) bool {
	return r.Registered.System == r.Identity.System && r.Registered.Timeline != r.Identity.Timeline
}

func hasMembers(r store.Roster) bool { return slices.ContainsFunc(r.Replicas, isMember) }

// endedWithoutCheckIn is stored in place of a check-in that will never come. The replica counts as missing.
const endedWithoutCheckIn = "ended"

func hasCheckedIn(row store.ReplicaRow) bool {
	return row.CheckIn != "" && row.CheckIn != endedWithoutCheckIn
}

// PlanEndReport returns the row with which a starting process reports that its predecessor has ended.
// Replicas that restart together then do not wait for each other's predecessors.
func PlanEndReport(r store.Roster, predecessor string) []store.ReplicaRow {
	row, _ := FindReplica(r, predecessor)
	if !IsFailover(r) || !isAwaited(row) || row.CheckIn != "" {
		return nil
	}
	row.CheckIn = endedWithoutCheckIn
	return []store.ReplicaRow{row}
}

// Witness is what a replica knows when it checks in. Afterwards it must send no response of its generation.
type Witness struct {
	Peers       *Peers
	Log         *Log
	LostDomains bool // it has seen a state of the domains that the database may lack
	Now         boottime.Instant
}

// OwesCheckIn reports whether the recovery waits for this replica.
func OwesCheckIn(c Config, r store.Roster) bool {
	own, _ := FindReplica(r, c.Replica)
	return isAwaited(own) && !hasCheckedIn(own)
}

// HasAllLostCommits reports whether the log reaches back to the end of the stored history. A timeline that
// lacks more may be a restore to a point in time. Call it before CheckIn, which changes the row.
func (w Witness) HasAllLostCommits(c Config, r store.Roster) bool {
	own, _ := FindReplica(r, c.Replica)
	return w.Log.reachesBackTo(own.Commits)
}

// CheckIn returns the roster with the check-in of this replica, if it owes one, and the changed row.
func (w Witness) CheckIn(c Config, r store.Roster) (after store.Roster, changed []store.ReplicaRow, err error) {
	if !OwesCheckIn(c, r) {
		return r, nil, nil
	}
	own, _ := FindReplica(r, c.Replica)
	in := checkIn{
		Identity: r.Identity,
		Short:    own.Commits < r.Acknowledged,
		Problem:  w.Peers.describeUnknownServer(c, r, w.Now),
	}
	var complete bool
	in.Lost, complete = w.Log.listAfter(own.Commits)
	switch {
	case !complete:
		in.Problem = fmt.Sprintf("the database lacks more than the last %s or %d rows that replica %s has logged",
			MaxAge, MaxRows, c.Replica)
	case w.LostDomains || (r.Domains != "" && in.Short):
		in.Problem = "the database of a site has lost commits"
	}
	if in.Problem != "" {
		in.Commits = keepRestrictions(in.Commits)
	}
	var trailer []byte
	in.Lost, trailer = in.Lost.detachTrailer()
	text, err := json.Marshal(in)
	if err != nil {
		return r, nil, fmt.Errorf("encode the check-in: %w", err)
	}
	own.CheckIn = string(text) + string(trailer)
	own.Commits = r.Acknowledged + skippedCommits
	r.Replicas = slices.Clone(r.Replicas)
	ownIndex := slices.IndexFunc(r.Replicas, func(row store.ReplicaRow) bool { return row.ID == own.ID })
	r.Replicas[ownIndex] = own
	return r, []store.ReplicaRow{own}, nil
}

// Progress is the state of a recovery. With neither Complete nor Failure it goes on.
type Progress struct {
	Complete bool
	Lost     []Lost   // with Complete
	Failure  string   // why the failover is a data loss
	Missing  []string // replicas that have not checked in

	Partial Partial // set if the missing replicas are the only reason for Failure
}

// Partial is what the other replicas know of a failover that is a data loss only because one is missing.
type Partial struct {
	StoredUntil time.Time // the stored history ended no earlier
	MayReclaim  bool      // nothing that their logs have would have stopped a holder
}

// Judge returns the state of a recovery. w says how long this replica has waited. Only a member
// completes a recovery, because no other replica can write.
func Judge(c Config, r store.Roster, w Wait) Progress {
	var p Progress
	var problem string
	var short bool
	for _, row := range r.Replicas {
		if !isAwaited(row) {
			continue
		}
		if !hasCheckedIn(row) {
			p.Missing = append(p.Missing, row.ID)
			continue
		}
		in, err := decodeCheckIn(row.CheckIn)
		if err != nil {
			return Progress{Failure: fmt.Sprintf("the check-in of replica %s cannot be read: %v", row.ID, err)}
		}
		if in.Identity != r.Identity {
			in.Problem = "the database has failed over again during the recovery"
		}
		problem = cmp.Or(problem, in.Problem)
		short = short || in.Short
		p.Lost = append(p.Lost, in.Lost)
	}
	own, _ := FindReplica(r, c.Replica)
	declaredLossless := c.Lossless && !short
	canSucceed := problem == "" && len(p.Lost) > 0 // if the missing replicas check in
	switch {
	case isMember(own) && len(p.Missing) == 0 && problem == "":
		p.Complete = true
	case isMember(own) && declaredLossless:
		p.Complete = len(p.Missing) == 0 || w.Watched >= c.ShortWait()
	case problem != "" && !declaredLossless:
		p.Failure = problem
	case !hasMembers(r):
		p.Failure = "no replica was serving when the stored history ended"
	case w.Watched < c.Live:
		// It is too early to give up.
	case len(p.Missing) == 0:
		p.Failure = fmt.Sprintf("no member has completed the recovery within %s", c.Live)
	case canSucceed && mayAwaitLateReplica(c, r, w):
		// Keep waiting for the missing replicas.
	default:
		p.Failure = fmt.Sprintf("replica %s has not checked in within %s", strings.Join(p.Missing, ", "), w.Watched.Round(time.Second))
		if canSucceed {
			p.Partial = Partial{StoredUntil: earliestRenewal(r), MayReclaim: !slices.ContainsFunc(p.Lost, Lost.endsWork)}
		}
	}
	return p
}

// earliestRenewal returns the earliest of the last renewals of the awaited replicas.
func earliestRenewal(r store.Roster) (at time.Time) {
	for _, row := range r.Replicas {
		if isAwaited(row) && (at.IsZero() || row.RenewedAt.Before(at)) {
			at = row.RenewedAt
		}
	}
	return at
}

// decodeCheckIn ignores the fields of a later release, as a replica does in a stored record. A replay drops them.
func decodeCheckIn(text string) (in checkIn, err error) {
	decoder := json.NewDecoder(strings.NewReader(text))
	if err := decoder.Decode(&in); err != nil {
		return checkIn{}, err
	}
	in.Lost, err = in.Lost.attachTrailer(decoder)
	return in, err
}
