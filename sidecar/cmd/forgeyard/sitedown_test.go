//go:build linux

package main

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// twoSites is a machine with a sidecar for each site. Its jobs begin at east.
type twoSites struct {
	t          *testing.T
	east, west *sidecartest.Sidecar
	config     string
	westOwns   atomic.Bool
	westAsked  chan struct{}
}

func startTwoSites(t *testing.T) *twoSites {
	m := &twoSites{t: t, east: sidecartest.Start(t, slow()), westAsked: make(chan struct{}, mostLines)}
	m.west = sidecartest.Start(t, sidecartest.Options{OwnsScopes: func() bool {
		defer func() { m.westAsked <- struct{}{} }()
		return m.westOwns.Load()
	}})
	dir := t.TempDir()
	m.config = filepath.Join(dir, "east.yaml")
	require.NoError(t, os.WriteFile(m.config, []byte("socket: "+m.east.Socket+"\nsites: {east: east.yaml, west: west.yaml}"), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "west.yaml"), []byte("socket: "+m.west.Socket), 0o600))
	return m
}

// start runs a shell script in which $0 is this program.
func (m *twoSites) start(script string) *program {
	self, err := os.Executable()
	require.NoError(m.t, err)
	return startProgram(m.t, slices.Concat([]string{"env", "FORGEYARD_CONFIG=" + m.config, "FORGEYARD_SOCKET=" + m.east.Socket}, []string{"sh", "-ec", script, self}))
}

// awaitWestAsked returns when a job has found east down, and has asked west who the owner is.
func (m *twoSites) awaitWestAsked() {
	select {
	case <-m.westAsked:
	case <-time.After(patience):
		require.FailNow(m.t, "west was not asked")
	}
}

// eastFailures are the ways in which a job finds its first site down.
var eastFailures = map[string]func(*twoSites){
	"its authority does not respond": func(m *twoSites) { m.east.Authority.Link.SetSilent(true) },
	"its sidecar does not run":       func(m *twoSites) { m.east.Stop() },
	"its sidecar is frozen": func(m *twoSites) {
		m.east.Stop()
		require.NoError(m.t, os.RemoveAll(m.east.Socket))
		l, err := net.Listen("unix", m.east.Socket)
		require.NoError(m.t, err)
		m.t.Cleanup(func() { l.Close() })
	},
}

func forEachFailure(t *testing.T, test func(*testing.T, *twoSites)) {
	t.Parallel()
	for name, fail := range eastFailures {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startTwoSites(t)
			fail(m)
			test(t, m)
		})
	}
}

const (
	runProd    = `exec "$0" run --scope ` + prod
	showSocket = " -- printenv FORGEYARD_SOCKET"
)

// Promise: A command whose site is down finds the owner, and is never in progress at two sites.
// Limit: A command is not sent elsewhere if its pattern is partly at the site that is down. A list has the rows of one
// site, and says so.
func TestJobsFindTheOwnerWhenTheirFirstSiteIsDown(t *testing.T) {
	forEachFailure(t, func(t *testing.T, m *twoSites) {
		m.westOwns.Store(true)
		jobs := map[*program]string{
			m.start(runProd + ` --wait 1h -- "$0" effect --provider git --operation push` + showSocket):            m.west.Socket,
			m.start(`exec "$0" run --scope acme/environment:at-once` + showSocket):                                 m.west.Socket,
			m.start(`exec "$0" once --operation acme/publish --subject shop --key 1 -- echo published`):            "published",
			m.start(`"$0" give-back --scope acme/environment:kept --lineage p-1; echo done`):                       "done",
			m.start(`eval "$("$0" acquire --scope acme/environment:steps --for 1h)"; "$0" release; echo released`): "released",
		}
		for p, want := range jobs {
			code, _ := p.end()
			require.Zero(t, code, p.stderr())
			require.Equal(t, want, p.hear(p.lines))
			require.Regexp(t, "site east at "+m.east.Socket+` is unavailable \(.+\); asking site west at `+m.west.Socket, p.stderr())
		}
	})
}

func TestAGitLabJobFindsTheOwnerAndSharesItsAcquireThere(t *testing.T) {
	forEachFailure(t, func(t *testing.T, m *twoSites) {
		m.westOwns.Store(true)
		p := m.start(`export GITLAB_CI=true CI_JOB_URL=https://gitlab.example/shop/-/jobs/1
			"$0" acquire --scope ` + prod + ` --for 1h --lineage p >/dev/null
			` + runProd + " --lineage p" + showSocket)
		code, _ := p.end()
		require.Zero(t, code, p.stderr())
		require.Equal(t, m.west.Socket, p.hear(p.lines))
	})
}

func TestAJobThatFindsNoOwnerUsesItsWaitAndNamesAllSites(t *testing.T) {
	forEachFailure(t, func(t *testing.T, m *twoSites) {
		began, elapsed := time.Now(), sidecartest.StartStopwatch(t)
		code, line := m.start(runProd + " --wait 6s -- true").end()
		require.Equal(t, cli.ExitUnreachable, code, line)
		require.Greater(t, time.Since(began), 5*time.Second)
		require.Less(t, elapsed(), 18*time.Second, "the connection to a frozen sidecar times out after 20s")
		require.Contains(t, line, "That was site east at "+m.east.Socket+". Also tried: site west at "+m.west.Socket+" (")
	})
}

func TestAWaitingJobMovesWhenItsSiteIsTakenOver(t *testing.T) {
	t.Parallel()
	for name, fail := range eastFailures {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startTwoSites(t)
			m.east.Authority.Occupy(parse(t, prod))
			p := m.start(runProd + " --wait 1h" + showSocket)
			require.Contains(t, p.hear(p.errs), "waiting up to 1h")
			fail(m)
			m.awaitWestAsked()
			m.westOwns.Store(true)
			require.Equal(t, m.west.Socket, p.hear(p.lines))
		})
	}
}

func TestAJobWaitsOutAnOutageOfTheOwner(t *testing.T) {
	t.Parallel()
	m := startTwoSites(t)
	m.east.Stop()
	p := m.start(runProd + " --wait 1h" + showSocket)
	m.awaitWestAsked()
	m.east.Run()
	require.Equal(t, m.east.Socket, p.hear(p.lines))

	m = startTwoSites(t)
	m.east.Authority.Occupy(parse(t, prod))
	p = m.start(runProd + " --wait 1h" + showSocket)
	require.Contains(t, p.hear(p.errs), "waiting up to 1h")
	m.east.Authority.Link.SetSilent(true)
	m.awaitWestAsked()
	m.east.Authority.Link.SetSilent(false)
	m.east.Authority.Vacate(parse(t, prod))
	require.Equal(t, m.east.Socket, p.hear(p.lines))
	p.end()
	require.NotContains(t, p.stderr(), "west", "the request has stayed in its queue")
}

func TestAJobStaysAtASiteThatRespondsOrWasChosen(t *testing.T) {
	t.Parallel()
	m := startTwoSites(t)
	m.westOwns.Store(true)
	m.east.Authority.Occupy(parse(t, prod))
	code, line := m.start(runProd + " --wait 2s -- true").end()
	require.Equal(t, cli.ExitWaitTimeout, code, line)
	m.east.Stop()
	for _, flag := range []string{" --site east", " --socket " + m.east.Socket + "-of-a-test"} {
		code, line = m.start(runProd + flag + " --wait 3s -- true").end()
		require.Equal(t, cli.ExitUnreachable, code, line)
	}
	require.Empty(t, m.westAsked)
}

func TestAReleaseFindsItsLeaseWithoutTheFirstSidecar(t *testing.T) {
	t.Parallel()
	m := startTwoSites(t)
	m.westOwns.Store(true)
	m.east.Stop()
	nothing := m.start(`exec "$0" release --lineage job-2`)
	p := m.start(`"$0" acquire --scope ` + prod + ` --for 1h --lineage job-1; exec "$0" release --lineage job-1`)
	code, _ := p.end()
	require.Zero(t, code, p.stderr())
	require.Contains(t, p.stderr(), prod+" is released")
	code, line := nothing.end()
	require.Equal(t, cli.ExitUnreachable, code, "its lease may be at east")
	require.Contains(t, line, "Also tried: site west")
}
