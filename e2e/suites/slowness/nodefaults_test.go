package slowness_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

// nodeIncidents are the rows in which each runner renews its session, and the jobs that run go on.
var nodeIncidents = []incident{
	{
		name:        "cloned-runner",
		begin:       (*scene).cloneRunner,
		length:      shortLength,
		broken:      []part{runnerPart},
		harm:        sparesRunningJobs,
		condition:   nodehealth.CannotRunJobs,
		fadesSlowly: true,
	},
	{
		name:      "runner-cannot-confine",
		begin:     (*scene).denyNamespaces,
		length:    shortLength,
		broken:    []part{runnerPart},
		harm:      sparesRunningJobs,
		condition: nodehealth.CannotRunJobs,
	},
	{
		name:          "runner-clock-behind",
		buildPrograms: buildWithSettableClock,
		begin:         (*scene).setClockBack,
		length:        shortLength,
		broken:        []part{runnerPart},
		harm:          sparesRunningJobs,
		condition:     nodehealth.WrongClock,
	},
	{
		name:   "two-outages",
		begin:  (*scene).blockNodePortTwice,
		length: aftermath,
		broken: []part{authorityOrNetworkPart},
		harm:   sparesRunningJobs,
	},
	{
		name:   "two-outages-and-restart",
		begin:  (*scene).refuseDatabaseTwiceAndRestart,
		length: aftermath,
		broken: []part{authorityOrNetworkPart},
		harm:   sparesRunningJobs,
	},
}

// cloneRunner starts a second machine from the disk of the first.
func (s *scene) cloneRunner() (repair func()) {
	clone := &runner{name: "clone", opsAddress: "127.0.0.1:7412"}
	s.mustRun(rootUser, "cp", "-a", s.runner.dataDir(), clone.dataDir())
	s.copyWithChanges(s.runner.configFile(), clone.configFile(), s.runner.dataDir(), clone.dataDir(), s.runner.opsAddress, clone.opsAddress)
	s.copyWithChanges("/proc/sys/kernel/random/uuid", clone.bootIDFile())
	s.startSidecarProcess(clone)
	s.requireJobFails(s.startRun(clone, "on-clone", "--wait", "5s", "--", "true"), "another process has the session")
	return func() { s.terminate(clone.sidecar) }
}

// denyNamespaces sets the limit in a user namespace, so that it applies to one job only.
func (s *scene) denyNamespaces() (repair func()) {
	const script = `echo 0 >/proc/sys/user/max_net_namespaces; exec forgeyard run --confine --scope "$0" -- true`
	job := s.start("unconfinable", ciUser, "unshare", "--map-root-user", "sh", "-ec", script, scopePrefix+"unconfinable")
	s.requireJobFails(job, "user.max_net_namespaces")
	return func() {
		s.mustRun(ciUser, "forgeyard", "run", "--confine", "--scope", scopePrefix+"confined", "--", "true")
	}
}

func (s *scene) setClockBack() (repair func()) {
	file := fmt.Sprint(clockFilePrefix, s.runner.sidecar.PID())
	require.NoError(s.t, os.WriteFile(file, nil, 0o644))
	s.requireJobFails(s.startRun(s.runner, "too-early", "--wait", "5s", "--", "true"), "check the clock")
	return func() { require.NoError(s.t, os.Remove(file)) }
}

func (s *scene) requireJobFails(job *cluster.Process, cause string) {
	awaitEnd(job)
	require.True(s.t, hasFailed(job), "the job has not failed, so the row proves nothing: %s", job.Tail())
	require.Contains(s.t, poll.ReadText(job.Log), cause)
}

// clockFilePrefix and a pid name a file. While that exists, the wall clock of the process is two days behind.
const clockFilePrefix = "/run/clock-behind-"

// settableClock leaves the monotonic reading alone, as a step of the kernel's clock does. With such a reading, the
// first word of a time.Time has the seconds from bit 30 on.
const settableClock = `package clock

import (
	"fmt"
	"os"
	"time"
	"unsafe"
)

func readSettableClock() time.Time {
	now := time.Now()
	if _, err := os.Stat(fmt.Sprint("` + clockFilePrefix + `", os.Getpid())); err == nil {
		*(*uint64)(unsafe.Pointer(&now)) -= 48 * 3600 << 30
	}
	return now
}`

// buildWithSettableClock returns a directory with the programs of bin, and a sidecar that has settableClock.
// No namespace has a wall clock of its own, and a Go program loads no library that could fake one.
func buildWithSettableClock(t *testing.T, bin string) (dir string) {
	dir = shortdir.New(t)
	root, err := filepath.Abs("../../..")
	require.NoError(t, err)
	clockFile := root + "/shared/clock/clock.go"
	overlay := fmt.Sprintf(`{"Replace": {%q: %q, %q: %q}}`, clockFile, dir+"/clock.go", root+"/shared/clock/settable.go", dir+"/settable.go")
	for name, text := range map[string]string{
		"clock.go":     strings.Replace(poll.ReadText(clockFile), "time.Now()", "readSettableClock()", 1),
		"settable.go":  settableClock,
		"overlay.json": overlay,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	build := exec.CommandContext(t.Context(), "go", "build", "-overlay", dir+"/overlay.json", "-o", dir, "./sidecar/cmd/forgeyard-sidecar")
	build.Dir = root
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	for _, program := range []string{"forgeyard", "forgeyard-supervisor", "forgeyard-authority"} {
		require.NoError(t, os.Symlink(filepath.Join(bin, program), filepath.Join(dir, program)))
	}
	return dir
}

// outageLength is longer than the hard deadline, and shorter than the grace.
const outageLength = 16 * time.Second

// blockNodePortTwice drops the packets to both replicas, as a wrong rule of a firewall does. Neither notices it.
func (s *scene) blockNodePortTwice() (repair func()) {
	s.mustRun(rootUser, "sh", "-ec", "ip rule add pref 20 table local; ip rule del pref 0")
	changeRule := func(verb string) {
		s.mustRun(rootUser, "ip", "rule", verb, "pref", "10", "ipproto", "tcp", "dport", "7400", "blackhole")
	}
	s.causeTwoOutages(func() { changeRule("add") }, func() { changeRule("del") })
	s.checkNamedInTime()
	assert.NotEmpty(s.t, s.listNamings(needsYouColumn), "the first page does not show the outages")
	s.forgetOutages()
	return func() {}
}

// refuseDatabaseTwiceAndRestart makes the replicas forget that the store has failed.
func (s *scene) refuseDatabaseTwiceAndRestart() (repair func()) {
	forEachLink := func(change func(*relay.Relay)) func() {
		return func() {
			for _, r := range s.replicas {
				change(r.databaseLink)
			}
		}
	}
	s.causeTwoOutages(forEachLink((*relay.Relay).Refuse), forEachLink((*relay.Relay).Heal))
	for _, r := range s.replicas {
		s.restartReplica(r)
	}
	s.forgetOutages()
	return func() {}
}

// causeTwoOutages adds a third runner first. It returns when each runner has reported both outages.
func (s *scene) causeTwoOutages(begin, end func()) {
	s.joinRunner("runner-3", "127.0.0.1:7412", byBothNames)
	for count := 1; count <= 2; count++ {
		begin()
		waitUntil(s.t, time.Now().Add(outageLength))
		end()
		if count == 1 {
			s.began = time.Now() // only a node that renews again can report
		}
		isReported := poll.Until(waitTimeout, time.Second, func() bool { return s.countReportedByAll() >= count })
		require.True(s.t, isReported, "a runner has not reported outage %d", count)
	}
}

// countReportedByAll returns the least number of uncertain periods that a node has.
func (s *scene) countReportedByAll() int {
	var response struct{ Nodes []nodeRow }
	if err := s.queryReplica(s.replicas[0], &response, "nodes", "--health"); err != nil || len(response.Nodes) == 0 {
		return 0
	}
	least := nodehealth.MaxPeriods
	for _, n := range response.Nodes {
		least = min(least, len(n.Health.Uncertain))
	}
	return least
}

// forgetOutages begins the row again when the views are clear. While a runner did not renew, they have rightly said
// so. But none may have called it flapping.
func (s *scene) forgetOutages() {
	for w, err := range awaitClearViews(s.watchers, clearWithin) {
		s.failCell(w.column, "does not clear", fmt.Sprintf("at %s: %v", w.source, err))
	}
	for _, w := range s.watchers {
		for _, seen := range w.listSightings() {
			assert.NotEqual(s.t, string(nodehealth.Flapping), seen.label, "%s at %s", seen.part, w.source)
		}
		w.forgetSightings()
	}
	s.began = time.Now()
}
