package runners_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/released"
	"github.com/forgeyard/concurrency/e2e/internal/unit"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// This file sets up what a team has: its policy, and runners whose sidecars run as the user of their jobs.

// statedTime is the policy's reopen_after.
const statedTime = 10 * time.Second

// teamPolicy is that of `init --reopen-after`.
func teamPolicy() cluster.Serving {
	rule := keys{
		"match":         "acme/environment:*",
		"reopen_after":  statedTime.String(),
		"reopen_covers": "interruptions",
	}
	return cluster.Serving{More: keys{"policy": keys{"rules": []keys{rule}}}}
}

// release names a set of programs.
type release string

const (
	thisRelease     release = "this"
	previousRelease release = "previous"
)

// team is a site on which every executor can run fenced jobs.
type team struct {
	*site
	// link is the network between the runner and the authority.
	link *relay.Relay
}

// newTeam has no runner yet.
func newTeam(t *testing.T, installed release) *team {
	t.Helper()
	return newTeamWithPolicy(t, installed, teamPolicy())
}

func newTeamWithPolicy(t *testing.T, installed release, policy cluster.Serving) *team {
	t.Helper()
	exectest.NeedRoot(t, "for su and for containers")
	exectest.NeedNamespaces(t)
	m := &team{site: &site{Stack: fixture.New(t)}}
	m.Env = []string{"PATH=" + os.Getenv("PATH")}
	m.createBin(t)
	m.install(t, installed)
	m.StartAuthority(policy)
	exectest.Open(t, filepath.Dir(m.Authority.CA), 0o755)
	require.NoError(t, os.Chmod(m.Authority.CA, 0o644))
	m.other = m.startNode(t, cluster.SidecarConfig{Node: "other"})
	return m
}

// sidecarLauncher starts a sidecar as jobUser. It takes the arguments `run --config FILE`, with the file in the
// data directory. %s is the command line that changes the user.
const sidecarLauncher = `#!/bin/sh -e
chown -R ` + jobUser + ` "$(dirname "$3")"
exec %s "$(dirname "$0")/installed/forgeyard-sidecar" "$@"
`

// createBin gives the team programs of its own, which install replaces.
func (m *team) createBin(t *testing.T) {
	m.Bin = filepath.Join(m.Dir, "bin")
	require.NoError(t, os.Mkdir(m.Bin, 0o755))
	exectest.Open(t, m.Bin, 0o755)
	asJobUser := defaultpath.CommandLine(unit.FormatCommand(t, unit.Sidecar, jobUser)...)
	exectest.Write(t, filepath.Join(m.Bin, "forgeyard-sidecar"), fmt.Appendf(nil, sidecarLauncher, asJobUser))
	for _, name := range []string{"forgeyard", "forgeyard-authority"} {
		require.NoError(t, os.Symlink("installed/"+name, filepath.Join(m.Bin, name)))
	}
}

// install replaces all programs at once, and restarts none.
func (m *team) install(t *testing.T, r release) {
	t.Helper()
	next := filepath.Join(m.Bin, "next")
	require.NoError(t, os.Symlink(sharePrograms(t, r), next))
	require.NoError(t, os.Rename(next, filepath.Join(m.Bin, "installed")))
}

var sharing sync.Mutex

// sharePrograms returns a folder with the programs of a release, which every user can run.
func sharePrograms(t *testing.T, r release) string {
	t.Helper()
	sharing.Lock()
	defer sharing.Unlock()
	dir, err := sharedDir()
	require.NoError(t, err)
	dir = filepath.Join(dir, string(r))
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	source := fixture.Programs(t)
	if r != thisRelease {
		source, err = readPreviousRelease(t).Programs()
		require.NoError(t, err)
	}
	runShell(t, `install -D -t "$2" "$1"/forgeyard*`, source, dir)
	runShell(t, `setcap cap_sys_admin,cap_sys_chroot,cap_setpcap=p "$1/forgeyard-enter"`, dir) // as the package does
	return dir
}

func runShell(t *testing.T, script string, args ...string) {
	t.Helper()
	code, out := fixture.Run(exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...))
	require.Zero(t, code, out)
}

var runnerCount atomic.Int64

// withRunner returns a copy of the team with a new runner, which ends with t. The node has a new name by default.
func (m *team) withRunner(t *testing.T, c cluster.SidecarConfig) *team {
	t.Helper()
	link, err := relay.New(m.Authority.Nodes)
	require.NoError(t, err)
	t.Cleanup(link.Close)
	if c.Node == "" {
		c.Node = fmt.Sprint("runner-", runnerCount.Add(1))
	}
	c.Via = link.Addr
	c.Providers = []cluster.Provider{{Name: "all", URL: "connect://*"}}
	stack := m.Clone(t)
	return &team{site: &site{Stack: stack, runner: stack.StartSidecar(c), other: m.other}, link: link}
}

func readPreviousRelease(t *testing.T) released.Release {
	t.Helper()
	previous, err := released.Previous(root)
	require.NoError(t, err)
	return previous
}
