package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/module"
	"golang.org/x/mod/semver"

	"github.com/forgeyard/concurrency/authority/internal/engine/storeclock"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

// A clock that is off by clockSkewWarning makes logs confusing. clockSkewCritical is half of the
// ten minutes at which the authority rejects the ids of commands.
const (
	clockSkewWarning  = 5 * time.Second
	clockSkewCritical = 5 * time.Minute
)

const sidecarStatus = "forgeyard sidecar status"

// checkNodeRenewals ignores one slow renewal or one uncertain period, which a restart can cause,
// and a silent node that holds nothing.
func checkNodeRenewals(f *facts) verdict {
	var v verdict
	holds := map[string]int{}
	for _, l := range f.Leases {
		holds[l.Session]++
	}
	alive := 0
	for _, s := range f.Sessions {
		if f.rules.Alive(s) {
			alive++
			v.addNodeFault(f, s)
		}
		st := f.assessNode(s)
		switch {
		case st.Condition == nodehealth.Stopped:
		case isNotRenewing(st):
			if holds[s.ID] > 0 && f.hadTimeToRenew(st) {
				v.addFinding(Warning, "Node %s has leases, and has not renewed them for %s. Its ttl is %s.", s.Node, formatDuration(st.RenewedAgo), formatDuration(s.TTL)).
					withNode(s).setAdvice("Check the machine and its sidecar. These leases are at risk:", cliPrefix+"leases --node "+s.Node)
			}
		case st.Condition == nodehealth.Flapping:
			v.addFlappingNode(s, st)
		case f.storeHistory.ExplainsSlowRenewals(s, f.Now):
		case nodehealth.Renewal{Usual: st.Renewal.Usual}.Slow(st.UncertainAfter):
			v.addFinding(Warning, "A renewal of node %s usually takes %s. The node stops new calls after %s without one.", s.Node, formatDuration(st.Renewal.Usual), formatDuration(st.UncertainAfter)).
				withNode(s).setAdvice("Run this on the node, and check its disk and network.", sidecarStatus)
		}
	}
	v.summary = fmt.Sprintf("Checked %s.", formatCount(alive, "live node"))
	return v
}

// addFlappingNode leaves out the periods that the authority has caused.
func (v *verdict) addFlappingNode(s lease.Session, st nodehealth.Status) {
	own := slices.DeleteFunc(slices.Clone(st.Uncertain), func(p nodehealth.Period) bool { return p.Cause.IsOfAuthority() })
	last := own[len(own)-1]
	advice := "Show each period, then check the load, the disk or the network of the node."
	if last.Cause == nodehealth.ClockEvent {
		advice = "Show each period, then check the time service of the node, and whether its machine sleeps."
	}
	v.addFinding(Warning, "Node %s was uncertain %s within %s. The last time it lasted %s, with the cause %s.",
		s.Node, formatCount(len(own), "time"), formatDuration(nodehealth.Window), formatDuration(last.Lasted), last.Cause).
		withNode(s).setAdvice(advice, cliPrefix+"nodes --health --search "+s.Node)
}

// addNodeFault reports what fails the jobs of a live node. A wrong clock is left to checkClocks.
func (v *verdict) addNodeFault(f *facts, s lease.Session) {
	fault := f.nodeOf(s).Health.Assess(s, f.Now).Fault
	if fault.Condition == "" || fault.Condition == nodehealth.WrongClock {
		return
	}
	evidence := fault.Describe(s.Node)
	if !fault.Since.IsZero() {
		evidence += ", and started again " + formatDuration(f.Now.Sub(fault.Since)) + " ago"
	}
	v.addFinding(Warning, "%s.", evidence).withNode(s).setAdvice(fault.Advice+" Run this on the node:", fault.Command)
}

func isNotRenewing(st nodehealth.Status) bool {
	return st.Condition == nodehealth.Silent || st.Condition == nodehealth.Uncertain
}

// hadTimeToRenew is false while the store commits nothing, and shortly after an expiry pause has begun.
// Before that, the node may have had nobody to renew with.
func (f *facts) hadTimeToRenew(st nodehealth.Status) bool {
	return !f.wasSilent && f.Now.Sub(f.pause.from) >= st.UncertainAfter
}

func checkClocks(f *facts) verdict {
	const ntp = "timedatectl timesync-status"
	v := verdict{err: f.recordsErr}
	switch h := f.history; h.PauseCause {
	case storeclock.Stepped:
		v.addFinding(Warning, "The clock of the store jumped. No lease expires for up to %s more.", formatDuration(h.Pause)).
			setAdvice("Check the time service on the machine of the database. It must slew the clock, not step it.", ntp)
	case storeclock.DataLoss:
		v.addFinding(Warning, "The store may have lost data. Nothing is granted for up to %s more.", formatDuration(h.Pause)).
			setAdvice("Wait for the end of the expiry pause, then list the scopes that need an operator.", cliPrefix+"blocked")
	case storeclock.NoCause, storeclock.Start, storeclock.Stalled: // routine, or a finding of the store
	}
	for _, p := range f.peers {
		if s, text := rateClockSkew(p.ClockAhead); s != OK {
			v.addFinding(s, "The clock of replica %s is %s the clock of the store.", p.Name, text).setAdvice("Check the time service on both machines.", ntp)
		}
	}
	measured := 0
	for _, s := range f.Sessions {
		ahead := f.nodeOf(s).Health.ClockAhead
		if ahead == nil || !f.rules.Alive(s) {
			continue
		}
		measured++
		if severity, text := rateClockSkew(*ahead); severity != OK {
			// A node with a wrong clock harms only its own requests.
			v.addFinding(Warning, "The clock of node %s is %s the clock of the store.", s.Node, text).withNode(s).setAdvice("Check the time service on the node.", ntp)
		}
	}
	v.summary = fmt.Sprintf("Compared the clock of the store with %s and %s.", formatCount(len(f.peers), "replica"), formatCount(measured, "node"))
	return v
}

// rateClockSkew returns the severity and a phrase such as "5s ahead of". A negative duration is
// behind.
func rateClockSkew(ahead time.Duration) (Severity, string) {
	text := formatDuration(ahead) + " ahead of"
	if ahead < 0 {
		text = formatDuration(ahead) + " behind"
	}
	switch {
	case ahead.Abs() >= clockSkewCritical:
		return Critical, text
	case ahead.Abs() >= clockSkewWarning:
		return Warning, text
	}
	return OK, text
}

func checkCertificates(f *facts) verdict {
	v := verdict{err: f.recordsErr}
	checked := 0
	for _, p := range f.peers {
		for _, c := range p.Certificates {
			checked++
			if left := c.ExpiresAt.Sub(f.Now); left < f.limits.Certificate {
				severity := Warning
				if left < f.limits.Certificate/4 {
					severity = Critical
				}
				advice := "Replace it, then restart the replica."
				if c.IsReloadable {
					advice = "Replace it, then reload the replica."
				}
				v.addFinding(severity, "The certificate in %s of replica %s %s.", c.Field, p.Name, formatExpiry(left)).
					setAdvice(advice, c.Command)
			}
		}
	}
	for _, s := range f.Sessions {
		c := f.nodeOf(s).Certificate
		if s.End != lease.SessionOpen || c.ExpiresAt.IsZero() {
			continue
		}
		checked++
		if hasMissedCertRenewal(f, s, c) {
			v.addFinding(Warning, "The certificate of node %s %s, and the node has not renewed it.", s.Node, formatExpiry(c.ExpiresAt.Sub(f.Now))).
				withNode(s).setAdvice("Run this on the node. With an expired certificate it needs a new join token.", sidecarStatus)
		}
	}
	v.summary = fmt.Sprintf("Checked %s.", formatCount(checked, "certificate"))
	return v
}

// hasMissedCertRenewal reports whether a node was running when it should have renewed its certificate. A
// sidecar renews with about a third of the life left, or earlier. A node that has been gone for a day does not count.
func hasMissedCertRenewal(f *facts, s lease.Session, c store.Certificate) bool {
	late := c.ExpiresAt.Add(-min(c.ExpiresAt.Sub(c.IssuedAt)/5, f.limits.Certificate))
	return s.ExpiresAt.After(late) && f.Now.After(late) && f.Now.Sub(s.ExpiresAt) < 24*time.Hour
}

func formatExpiry(left time.Duration) string {
	if left < 0 {
		return "expired " + formatDuration(left) + " ago"
	}
	return "expires in " + formatDuration(left)
}

// The commands that show which version is installed.
const (
	authorityVersion = "forgeyard-authority --version"
	sidecarVersion   = "forgeyard-sidecar --version"
)

// checkVersions follows the order of an upgrade: schema, replicas, sidecars, commands. Each works
// with the release before and after its own.
func checkVersions(f *facts) verdict {
	v := verdict{err: f.recordsErr}
	this := f.peers[0]
	for _, p := range f.peers {
		switch {
		case p.Name == "":
			v.addFinding(Warning, "Replica %s is of a release without health checks, and replica %s runs %s.", p.id, this.Name, this.Software).
				setAdvice("Finish the upgrade: install this release on the other replica, and restart it.", restartCommand)
		case p.Schema < f.schema:
			v.addFinding(Warning, "The database has schema %d, and replica %s knows schema %d.", f.schema, p.Name, p.Schema).
				setAdvice("Finish the upgrade: install the release that migrated the database, and restart the replica.", restartCommand)
		case p.Software != this.Software:
			v.addFinding(Warning, "Replica %s runs %s, and replica %s runs %s.", p.Name, p.Software, this.Name, this.Software).
				setAdvice("Finish the upgrade. Compare what is installed on both machines:", authorityVersion)
		case p.Policy != this.Policy:
			v.addFinding(Warning, "Replica %s has policy version %d, and replica %s has %d.", p.Name, p.Policy, this.Name, this.Policy).
				setAdvice("Give both the same policies, and reload them.", "systemctl reload forgeyard-authority")
		}
	}
	compared, unknown := 0, 0
	for _, s := range f.Sessions {
		if !f.rules.Alive(s) {
			continue
		}
		software := f.nodeOf(s).Software
		why, advice, known := versionMismatch(software, this.Software)
		if !known {
			unknown++
			continue
		}
		compared++
		if why != "" {
			v.addFinding(Warning, "Node %s runs %s, which is %s.", s.Node, software, why).withNode(s).setAdvice(advice, sidecarVersion)
		}
	}
	v.summary = fmt.Sprintf("Compared schema %d, %s and %s.", f.schema, formatCount(len(f.peers), "replica"), formatCount(compared, "sidecar"))
	if unknown > 0 {
		v.summary = fmt.Sprintf("%s, but not %s: a build has no version.", strings.TrimSuffix(v.summary, "."), formatCount(unknown, "more sidecar"))
	}
	return v
}

// versionMismatch says why a program does not fit an authority, and what to do. Both are empty if it fits.
// known is false when one of the two builds has no version.
func versionMismatch(program, authority string) (why, advice string, known bool) {
	theirs, ours := parseSoftwareVersion(program), parseSoftwareVersion(authority)
	switch {
	case !semver.IsValid(theirs) || !semver.IsValid(ours):
		return "", "", false
	case module.IsPseudoVersion(theirs) != module.IsPseudoVersion(ours):
		return "", "", false // a commit that is no release does not say how old it is
	case semver.Compare(theirs, ours) > 0:
		return "newer than " + authority, "Upgrade the authority first: it rejects what it does not know.", true
	case hasReleaseBetween(theirs, ours):
		return "more than one release older than " + authority, "Upgrade it.", true
	}
	return "", "", true
}

// parseSoftwareVersion cuts v1.4.0 out of "forgeyard-sidecar/v1.4.0 (5c1e07a431b2)".
func parseSoftwareVersion(software string) string {
	_, version, _ := strings.Cut(software, "/")
	version, _, _ = strings.Cut(version, " ")
	return version
}

// hasReleaseBetween reports whether a release is known to lie between two valid versions.
func hasReleaseBetween(older, newer string) bool {
	var a, b struct{ major, minor int }
	_, _ = fmt.Sscanf(semver.MajorMinor(older), "v%d.%d", &a.major, &a.minor) // MajorMinor has this form
	_, _ = fmt.Sscanf(semver.MajorMinor(newer), "v%d.%d", &b.major, &b.minor)
	if a.major == b.major {
		return b.minor-a.minor > 1
	}
	return b.major-a.major > 1 || b.minor > 0
}

// WithCommand adds a finding to r if the program that asks does not fit the authority. software
// names the program and its build; empty: it does not say.
func (r Report) WithCommand(software string) Report {
	for _, replica := range r.Replicas {
		if why, advice, _ := versionMismatch(software, replica.Software); replica.This && why != "" {
			return r.withFinding(versionsCheck, Finding{
				Severity: Warning,
				Evidence: fmt.Sprintf("This command is %s, which is %s.", software, why),
				Advice:   advice,
				Command:  "forgeyard --version",
			})
		}
	}
	return r
}
