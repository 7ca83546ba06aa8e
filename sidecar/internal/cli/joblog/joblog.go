package joblog

import (
	"crypto/rand"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi/redact"
)

type ciSystem int

const (
	none ciSystem = iota
	github
	gitlab
)

// Log is the log of a job. The zero value has no marks, and writes nothing.
type Log struct {
	out    io.Writer
	system ciSystem
}

// Of returns the log that the standard error of a process goes to.
func Of(p cli.Process) Log {
	switch {
	case p.Env(redact.JobLogVariable, "") == "plain":
	case p.Env("GITHUB_ACTIONS", "") == "true":
		return Log{out: p.Err, system: github}
	case p.Env("GITLAB_CI", "") == "true":
		return Log{out: p.Err, system: gitlab}
	}
	return Log{}
}

// Group is a collapsed group of lines.
type Group struct {
	log  Log
	name string // by which GitLab finds the start for an end
}

// Begin begins a collapsed group, whose title stays visible. It returns nil and writes nothing if the
// log has no groups.
func (l Log) Begin(title string, now time.Time) *Group {
	g := &Group{log: l, name: "forgeyard_" + strings.ToLower(rand.Text()[:8])}
	switch l.system {
	case github:
		fmt.Fprintf(l.out, "::group::%s\n", escapeForGitHub(title))
	case gitlab:
		fmt.Fprintf(l.out, "\x1b[0Ksection_start:%d:%s[collapsed=true]\r\x1b[0K%s\n", now.Unix(), g.name, safetext.Visible(title))
	case none:
		return nil
	}
	return g
}

func (g *Group) End(now time.Time) {
	if g.log.system == github {
		fmt.Fprintln(g.log.out, "::endgroup::")
		return
	}
	fmt.Fprintf(g.log.out, "\x1b[0Ksection_end:%d:%s\r\x1b[0K\n", now.Unix(), g.name)
}

// Failure shows the reason of a failure on the summary page of GitHub. GitLab has no such mark. The
// title is the program's own text, without commas and colons.
func (l Log) Failure(title, reason string) {
	if l.system == github {
		fmt.Fprintf(l.out, "::error title=%s::%s\n", title, escapeForGitHub(show.ShortenEpochs(reason)))
	}
}

// escapeForGitHub returns text as the value of a command. The runner would turn %0A into a line break.
func escapeForGitHub(text string) string {
	return strings.ReplaceAll(safetext.Visible(text), "%", "%25")
}

// HasReader reports whether the log is a terminal or that of a CI job. A line that comes with every run is only
// for these, because cron would mail it.
func HasReader(a *cli.App) bool { return cli.IsTerminal(a.Err) || cijob.IsJob(a.Process) }

// ReportMissingFence tells a reader in one line that a job had no fence on these scopes.
func ReportMissingFence(a *cli.App, scopes []string) {
	reportMissingFence(a, scopes, "start it with `forgeyard run`, and add --confine unless its scope deploys")
}

// ReportMissingFenceVia is ReportMissingFence for a job that cannot be confined.
func ReportMissingFenceVia(a *cli.App, scopes []string) {
	reportMissingFence(a, scopes, "let it write to $FORGEYARD_URL_<PROVIDER> or $FORGEYARD_ADDR_<PROVIDER>")
}

func reportMissingFence(a *cli.App, scopes []string, advice string) {
	hasChosenLock, _ := a.AsksForLockOnly() // a run refuses a wrong value
	if len(scopes) > 0 && !hasChosenLock && HasReader(a) {
		a.Say("%s had a lock but no fence, because no write of this job went through the sidecar. "+
			"Other writes are not stopped after a lost lease. To fence a command, %s", strings.Join(scopes, " and "), advice)
	}
}
