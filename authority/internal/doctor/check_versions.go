package doctor

import (
	"fmt"
	"strings"

	"golang.org/x/mod/module"
	"golang.org/x/mod/semver"

	"github.com/forgeyard/concurrency/shared/buildinfo"
)

// firstRelease is the version that the programs of the first release announce.
const firstRelease = "0.1"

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
		software := buildinfo.WithRelease(f.nodeOf(s).Software) // an older replica may have stored it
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
	case theirs == firstRelease:
		return "the first release: it cannot report what it left after a failover", "Upgrade it.", true
	case !semver.IsValid(theirs) || !semver.IsValid(ours):
		return "", "", false
	case module.IsPseudoVersion(theirs) != module.IsPseudoVersion(ours):
		return "", "", false // a commit before 0.4 that is no release: v0.0.0 does not say how old it is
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
	software = buildinfo.WithRelease(software)
	for _, replica := range r.Replicas {
		if why, advice, _ := versionMismatch(software, replica.Software); replica.This && why != "" {
			return r.withFinding(versionsCheck, Finding{
				Severity: Warning, Evidence: fmt.Sprintf("This command is %s, which is %s.", software, why), Advice: advice, Command: "forgeyard --version",
			})
		}
	}
	return r
}
