package doctor

import (
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// Severity says how urgent a result is. A higher value is more urgent.
type Severity int

// The severities. Their numbers are the values of the metric forgeyard_doctor_severity.
const (
	OK       Severity = iota // the check ran and found nothing
	Warning                  // an operator must act, during working hours
	Unknown                  // the check could not run
	Critical                 // a guarantee is at risk, or the authority cannot work
)

// String returns ok, warning, unknown or critical.
func (s Severity) String() string { return [...]string{"ok", "warning", "unknown", "critical"}[s] }

// MaxFindings is how many findings of one check a report lists.
const MaxFindings = 20

// Report is the result of one run of all checks, as far as one user may read it.
type Report struct {
	At       time.Time // when the run began, in UTC; zero: no run has ended yet
	Severity Severity  // the highest of Checks
	Checks   []Result  // always all checks, in a fixed order
	Replicas []Replica // those that are alive, by name; only this one if the store does not respond
	Store    StoreState
}

// Result is what one check found.
type Result struct {
	ID       string // for example two-owners
	Title    string // what holds when the check passes, for example "No scope has two owners"
	Severity Severity
	Summary  string    // one sentence: what the check looked at, what it found, or why it could not run
	Findings []Finding // the most urgent ones first, at most MaxFindings
	More     int       // findings beyond those
	Ignored  bool      // the configuration switches the check off; Severity is then OK
}

// Finding is one fault. Its texts can contain names that users chose: escape them for display.
type Finding struct {
	Severity Severity // Warning or Critical
	Scope    string   // that it concerns, for a link; may be empty
	Node     string   // that it concerns, for a link; may be empty
	Evidence string   // one or two sentences, with the values
	Advice   string   // what to do next, as one sentence
	Command  string   // the complete command for that step
}

// Replica is a process of the authority that has committed lately.
type Replica struct {
	ID        string // of the process; another one after each start
	Name      string // host and port of the operator API; empty: the replica is of a release that does not say
	Software  string // program and build; empty likewise
	StartedAt time.Time
	SeenAt    time.Time // its last commit, by the store's clock
	Nodes     int       // nodes that are connected to it; 0 for a user who does not read every tenant
	This      bool      // it has made this report
}

// StoreState is what the replica knows of its store.
type StoreState struct {
	Kind       string        // postgres or sqlite
	Version    string        // of the database; empty: unknown
	Answers    bool          // it responded in this run
	AnsweredIn time.Duration // a small read
	Generation epoch.Generation
	CutAt      time.Time     // the last failover or restore with data loss; zero: none
	Pause      time.Duration // what was left of the expiry pause; 0: none
	PauseCause string        // start, stalled, parted (a clock jumped) or history-cut
}
