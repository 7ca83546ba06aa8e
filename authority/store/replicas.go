package store

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// Recovery lets the replicas admit each other, and write again what a failover has lost (DESIGN 5.7,
// 5.8). Only a shared store supports it. On any other, every new timeline is a data loss.
type Recovery interface {
	// TransactCounted is Transact, and returns the number of the commit among those of this replica.
	TransactCounted(ctx context.Context, b Batch, decide func(Loaded) (Changes, error)) (commit int64, err error)
	// ReadRoster reads one snapshot. It also works on an older copy of the database.
	ReadRoster(ctx context.Context) (Roster, error)
	// ChangeRoster reads the roster under a lock that excludes RegisterReplica and other changes. It writes
	// Membership, Joins and CheckIn of the rows that change returns, and raises their Commits.
	ChangeRoster(ctx context.Context, change func(Roster) []ReplicaRow) error
}

// Membership says whether a replica may serve.
type Membership string

// The memberships. Transact, Heartbeat and Set fail with ErrBehind for a replica that is Joining or
// Retired, and Renew reports Behind.
const (
	Unmanaged Membership = ""        // it has not asked to join: it serves without admission, and never checks in
	Joining   Membership = "joining" // it waits for its admission
	Member    Membership = "member"
	Retired   Membership = "retired" // it has stopped or was silent, so no recovery waits for it
)

// MayServe reports whether the store accepts the transactions of such a replica.
func (m Membership) MayServe() bool { return m == Unmanaged || m == Member }

// ReplicaRow is the row of an incarnation.
type ReplicaRow struct {
	ID         string
	Membership Membership
	Joins      int64 // how often it has asked for admission again
	Commits    int64
	RenewedAt  time.Time
	CheckIn    string // what it or its successor has told the recovery in progress; RegisterReplica clears it with a new generation
}

// Roster is the rows of all replicas, with the history that they were read from.
type Roster struct {
	ReplicaStatus          // Now, Generation, Identity and Domains
	Registered    Identity // of the database at the last RegisterReplica
	Replicas      []ReplicaRow
	Acknowledged  int64 // commits of this process, counted before the read
	// Ended is the replica that wrote the restore marker of this process, if that is known to have ended.
	// Only ReadRoster sets it, and only before the first RegisterReplica.
	Ended string
}

// Recovered names a timeline that has everything again that was told under a generation.
type Recovered struct {
	Identity   Identity
	Generation epoch.Generation
}

// DataLosses keeps whose reports are missing since the last data loss (DESIGN 5.9).
// ReplicaStatus has the same value.
type DataLosses interface {
	// ReadDataLoss returns nil if the store has never lost data.
	ReadDataLoss(ctx context.Context) (*lease.DataLoss, error)
	// UpdateDataLoss replaces the value. It changes nothing unless d.At is the time of the last data loss.
	UpdateDataLoss(ctx context.Context, d lease.DataLoss) error
}

// NewDataLoss returns the data loss that inc declares. st has the one before it. earlier is the result of
// EarliestOpenLoss. The nodes that an earlier one waits for may have been silent for any time, so this one
// then excuses none.
func NewDataLoss(inc Incarnation, st ReplicaStatus, earlier time.Time) *lease.DataLoss {
	d := &lease.DataLoss{At: st.Now.UTC().Truncate(time.Microsecond), AllTenants: true}
	isRestore := !st.Failover
	d.NeedsOperator = isRestore || inc.NeedsOperator || st.DataLoss.IsManual()
	if earlier.IsZero() {
		d.StoredUntil = inc.StoredUntil
	}
	return d
}

// DeferIdleScopes notes in a new data loss that Incarnation.Forget has not got the idle scopes, so that each
// is closed at its first use. A scope is idle if it is open, nobody holds it or waits for it, and it is no
// device: a reset takes time, so it must begin before a job asks. raised is the new generation, sites is what
// the store has of them, and why is the argument of Forget.
func DeferIdleScopes(d *lease.DataLoss, raised epoch.Generation, sites domain.State, why string) {
	d.Cause = why
	d.Generation = raised
	for _, row := range sites.Rows {
		d.Generation = max(d.Generation, row.Generation+1)
	}
}

// EarliestOpenLoss returns the time of the earliest data loss that still waits for a report, or zero.
// openLossAt is the result of Loaded.OpenDataLoss.
func EarliestOpenLoss(last *lease.DataLoss, openLossAt time.Time) time.Time {
	if last.IsOpen() && (openLossAt.IsZero() || last.At.Before(openLossAt)) {
		return last.At
	}
	return openLossAt
}

// ClockSteps tells every replica of a step of the store's clock that one of them has seen (DESIGN 4.2).
// The others miss a step that is undone between two of their readings. A store that several replicas
// share implements it, reports the count in Loaded and ReplicaStatus, and honours lease.Beat.NotBefore.
type ClockSteps interface {
	// CountClockStep adds one to the count, and returns the new count.
	CountClockStep(ctx context.Context) (int64, error)
}

// ServedTime keeps, across restarts, for how long replicas have served without hearing from a
// session (DESIGN 4.2). So a start does not begin the expiry pause anew.
type ServedTime interface {
	// ReadServedTime returns the saved text, and at most limit sessions that have expired by the
	// store's clock and are open or have a lease. Those with a lease come first.
	ReadServedTime(ctx context.Context, limit int) (ServedTimeRecords, error)
	// SaveServedTime replaces the text. The last writer wins.
	SaveServedTime(ctx context.Context, text string) error
}

// ServedTimeRecords is the result of ReadServedTime.
type ServedTimeRecords struct {
	Text     string               // empty before the first SaveServedTime
	Timeline string               // changes with a failover, and not with a restart
	Expired  map[string]time.Time // ExpiresAt, by session id
}

// Silence is what a database knows at a start about how long a session can act after its last
// heartbeat: for its ttl and the lock delay.
type Silence struct {
	Stored   time.Duration // Longest at the last start
	LostAt   time.Time     // when sessions were last lost, or may have been
	Pausing  bool          // no replica has waited out the pause since then
	Replicas time.Duration // the longest that any replica with a row allows
	Sessions time.Duration // the longest of any stored session
	Outside  time.Duration // Longest according to the restore marker
}

// Longest returns how long any session can act that is stored or was lost in a data loss. lost says
// that the start itself has found that sessions were lost, or may have been.
//
// The result covers every session that can act. A stored one counts with its own ttl and lock delay.
// A lost one cannot be renewed, so it has expired when the former result has passed since the loss.
// One that is lost now was opened by a replica that has a row in this copy of the database, or by
// one that started after the copy was made, which the restore marker knows. So the result falls
// when no session needs the longer time any more, and only then.
func (s Silence) Longest(inc Incarnation, now time.Time, lost bool) time.Duration {
	longest := max(inc.Silence(), s.Replicas, s.Sessions)
	if s.Pausing || now.Sub(s.LostAt) < s.Stored {
		longest = max(longest, s.Stored)
	}
	if lost {
		longest = max(longest, s.Outside)
	}
	return longest
}

// CheckMarker checks a restore marker. It fails unless the text of the file is a marker, or what a
// power loss can leave of one: its beginning, and zeros. A store replaces no other file.
func CheckMarker(file string, text []byte) error {
	const begins = `{"authority":`
	text = bytes.TrimRight(text, "\x00")
	if bytes.HasPrefix(text, []byte(begins)) || bytes.HasPrefix([]byte(begins), text) {
		return nil
	}
	return fmt.Errorf("%s is not a restore marker file: store.memory_path must name a file that only the authority uses", file)
}
