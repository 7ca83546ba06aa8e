package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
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

	SilentReplicas []Replica // those that have stopped responding, by name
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
	DataLossAt time.Time     // the last failover or restore with data loss; zero: none
	Pause      time.Duration // what was left of the expiry pause; 0: none
	PauseCause string        // start, stalled, parted (a clock jumped) or history-cut
}

// reader is what somebody may read.
type reader struct {
	all     bool
	user    access.Operator
	tenants []string // in which the user reads at least one scope
}

func unrestrictedReader() reader { return reader{all: true} }

func readerForUser(p access.Operator) reader {
	return reader{all: p.MayOn(access.Read, access.AllTenants) == nil, user: p, tenants: p.TenantsWith(access.Read)}
}

// isViewerOf reports whether the reader is a user who may not reopen the closed scope.
func (r reader) isViewerOf(closed lease.Record) bool {
	return r.user.Name != "" && !operator.MayReopen(r.user, closed)
}

func (r reader) canRead(f *finding) bool {
	switch {
	case r.all:
		return true
	case !f.scope.IsZero():
		return r.user.Reads(f.scope)
	case f.domain != "":
		return f.domain == domain.Rest || r.user.MayOnPart(access.Read, string(f.domain))
	case f.keysOf != "":
		return r.user.MayOn(access.Read, access.WholeTenant(f.keysOf)) == nil
	case f.Node != "":
		return slices.ContainsFunc(f.tenants, func(t string) bool { return slices.Contains(r.tenants, t) })
	}
	return true
}

// buildReport limits the current run to what a reader may read.
func (d *Doctor) buildReport(who reader) Report {
	r := d.currentRun()
	out := Report{At: r.at, Replicas: slices.Clone(r.replicas), Store: r.store}
	out.SilentReplicas = r.silentReplicas
	for i, c := range allChecks() {
		result := d.buildResult(c, r.verdicts[i], who)
		out.Checks, out.Severity = append(out.Checks, result), max(out.Severity, result.Severity)
	}
	for i := range out.Replicas {
		if !who.all {
			out.Replicas[i].Nodes = 0
		}
	}
	return out
}

func (d *Doctor) buildResult(c check, v verdict, who reader) Result {
	out := Result{ID: c.id, Title: c.title, Summary: v.summary}
	if slices.Contains(d.cfg.Limits.Ignore, c.id) {
		out.Ignored, out.Summary = true, "doctor.ignore switches this check off."
		return out
	}
	for i := range v.findings {
		if f := &v.findings[i]; who.canRead(f) {
			out.addFinding(f.redactFor(who))
		}
	}
	_, plain := v.err.(plainError)
	switch {
	case v.err != nil && (plain || who.all):
		out.Severity, out.Summary = max(out.Severity, Unknown), fmt.Sprintf("The check could not run: %v.", v.err)
	case v.err != nil:
		out.Severity, out.Summary = max(out.Severity, Unknown), "The check could not run."
	case out.Severity == OK && !v.public && !who.all:
		out.Summary = "Found nothing in what you may read."
	}
	return out
}

func (f *finding) redactFor(who reader) Finding {
	out := f.Finding
	if f.cause != nil && who.all {
		oneLine := strings.Join(strings.Fields(f.cause.Error()), " ") // pgx has a line for each attempt
		out.Evidence += fmt.Sprintf(" The error is: %s.", oneLine)
	}
	if f.toReopen != nil && who.isViewerOf(f.toReopen.Record) {
		out.Advice = operator.Advise(*f.toReopen, false).Task
		out.Command = ""
	}
	return out
}

// addFinding counts a finding, and lists it if there is room.
func (r *Result) addFinding(f Finding) {
	if len(r.Findings) < MaxFindings {
		r.Findings = append(r.Findings, f)
	} else {
		r.More++
	}
	r.Severity, r.Summary = max(r.Severity, f.Severity), "Found "+formatCount(len(r.Findings)+r.More, "problem")+"."
}

func (r Report) withFinding(id string, f Finding) Report {
	r.Checks = slices.Clone(r.Checks)
	for i := range r.Checks {
		if c := &r.Checks[i]; c.ID == id && !c.Ignored && c.Severity != Unknown {
			c.Findings = slices.Clone(c.Findings)
			c.addFinding(f)
			r.Severity = max(r.Severity, c.Severity)
		}
	}
	return r
}

// peersToReplicas sorts the peers by name.
func (d *Doctor) peersToReplicas(peers []peer) []Replica {
	var out []Replica
	for _, p := range peers {
		out = append(out, Replica{ID: p.id, Name: p.Name, Software: p.Software, StartedAt: p.started, SeenAt: p.seenAt, Nodes: p.Connected, This: p.id == d.core.Incarnation})
	}
	slices.SortFunc(out, func(a, b Replica) int { return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID)) })
	return out
}
