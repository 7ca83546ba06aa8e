package versions_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// The scripts of the jobs. None retries a call, and each fails if it gets TERM.
const (
	printEpoch = `trap 'exit 9' TERM; echo "epoch $FORGEYARD_EPOCH"; `
	writePlan  = `curl -fsS -X PUT -d plan "$FORGEYARD_URL_PLANS/plans/$$"`
	writeOnce  = printEpoch + writePlan
	writeLater = printEpoch + `read go; ` + writePlan
	// writeUntil is a format for the path of the file that ends the job.
	writeUntil = printEpoch + `until [ -e %q ]; do ` + writePlan + `; sleep 0.5; done`
)

// Two replicas on Postgres and three sidecars are replaced one by one, as docs/operate/upgrade.md says.
// On each node a job writes all the time, and two others wait for its scope. Keeps and delegations
// are made before each step and used after it.
func TestRollingUpgrade_LosesNoJob(t *testing.T) {
	t.Parallel()
	from := previousRelease(t)
	u := newRollingUpgrade(t, from)
	defer func() {
		unfinished := u.started - u.succeeded - u.lost // after a failure of the test
		t.Logf("rolling upgrade from %s: %d of %d jobs lost, %d unfinished", from.version, u.lost, u.started, unfinished)
	}()
	u.startQueues()
	useOldestRecords := u.makeRecords()

	u.installProgram("forgeyard-authority", u.new)
	u.replaceAndCheck(func() { u.restartReplica(0) })
	u.makeRecords()() // each replica reads what the other has stored
	u.requireOldNodesShown(from)
	u.replaceAndCheck(func() { u.restartReplica(1) })

	u.installProgram("forgeyard-sidecar", u.new)
	for _, node := range u.nodes {
		u.replaceAndCheck(func() {
			require.NoError(t, stopSidecar(node))
			require.NoError(t, node.Restart(t.Context()))
		})
	}
	u.awaitWrites(time.Now().Add(steadySession().UncertainAfter)) // by then a job that did not attach again has lost its hold

	useOldestRecords()
	u.finishQueues()
	promise.Kept(t, provider.Judge(u.provider.Log(), true))
	require.Equal(t, u.started, u.succeeded)
}

// rollingUpgrade is an installation with its jobs. A job is lost unless it ends as without an upgrade.
type rollingUpgrade struct {
	*machine
	queues   []queue
	stopFile string // ends the holders of the queues
	scopes   int    // how many names newScope has made

	started, succeeded, lost int // jobs
}

// queue is a scope with a holder and its waiters, in their order.
type queue struct {
	scope   string
	holder  *job
	epoch   uint64
	waiters []*job
}

func newRollingUpgrade(t *testing.T, from release) *rollingUpgrade {
	t.Helper()
	m := installRelease(t, from, pgtest.Database(t))
	// The other nodes move to the second replica when the first one stops. This one comes back, so
	// that both versions serve nodes at the same time.
	m.addNode("node-c", m.Replicas[0].Nodes)
	return &rollingUpgrade{machine: m, stopFile: filepath.Join(m.Dir, "stop")}
}

// replaceAndCheck replaces one process, and checks that all jobs and records are as before.
func (u *rollingUpgrade) replaceAndCheck(replace func()) {
	u.t.Helper()
	useRecords := u.makeRecords()
	replace()
	u.awaitWrites(time.Now())
	for _, q := range u.queues {
		u.userWith(u.new).waitForWaiters(q.scope, len(q.waiters))
	}
	useRecords()
}

func (u *rollingUpgrade) restartReplica(i int) {
	u.t.Helper()
	require.NoError(u.t, u.Replicas[i].Stop())
	require.NoError(u.t, u.Replicas[i].Restart(u.t.Context())) // after `migrate`
}

// requireOldNodesShown: the new replica names the release of the older programs.
func (u *rollingUpgrade) requireOldNodesShown(from release) {
	u.t.Helper()
	require.Contains(u.t, u.userWith(u.new).mustRun("nodes"), "forgeyard-sidecar/v"+from.version+" (")
	report, _ := u.userWith(u.new).tryCommand("doctor") // its exit code says that there are warnings
	require.Contains(u.t, report, "forgeyard-authority/v"+from.version+" (")
	require.NotContains(u.t, report, "more than one release older")
}

func (u *rollingUpgrade) newScope(kind string) string {
	u.scopes++
	return fmt.Sprintf("acme/custom:%s-%03d", kind, u.scopes)
}

// startJob starts a job that counts. Each one has a wait, because a job without one gives the authority only
// five seconds to respond.
func (u *rollingUpgrade) startJob(command version, node *cluster.Sidecar, scope, script string, flags ...string) *job {
	u.t.Helper()
	u.started++
	flags = append([]string{"--wait", "30s"}, flags...) // A later --wait replaces this one.
	return u.userWith(command).startJob(node, scope, script, flags...)
}

// finishJob waits for the end of a job, and counts it.
func (u *rollingUpgrade) finishJob(j *job) {
	u.t.Helper()
	u.finishWith(j, 0)
}

func (u *rollingUpgrade) finishWith(j *job, want int) (output string) {
	u.t.Helper()
	code, output := j.wait()
	if assert.Equal(u.t, want, code, "%s\n%s", j.cmd, output) {
		u.succeeded++
	} else {
		u.lost++
	}
	return output
}

// runJob runs a job that writes once, and returns its epoch.
func (u *rollingUpgrade) runJob(command version, node *cluster.Sidecar, scope string, flags ...string) uint64 {
	u.t.Helper()
	j := u.startJob(command, node, scope, writeOnce, flags...)
	epoch := readEpoch(j)
	u.finishJob(j)
	return epoch
}

func readEpoch(j *job) uint64 {
	j.t.Helper()
	epoch, err := strconv.ParseUint(j.waitForLine("epoch "), 10, 64)
	require.NoError(j.t, err)
	return epoch
}

// startQueues starts a holder on each node, and its waiters on the others. One more holder has
// begun as the use of a delegation.
func (u *rollingUpgrade) startQueues() {
	u.t.Helper()
	for i := range u.nodes {
		u.startQueue(u.newScope("queue"), i)
	}
	delegated, _ := u.delegateScope(u.nodes[0])
	u.startQueue(delegated, 0)
}

func (u *rollingUpgrade) startQueue(scope string, node int) {
	u.t.Helper()
	q := queue{scope: scope, holder: u.startJob(u.old, u.nodes[node], scope, fmt.Sprintf(writeUntil, u.stopFile))}
	q.epoch = readEpoch(q.holder)
	for place := 1; place < len(u.nodes); place++ {
		other := u.nodes[(node+place)%len(u.nodes)]
		q.waiters = append(q.waiters, u.startJob(u.old, other, scope, writeOnce, "--wait", "10m"))
		u.userWith(u.old).waitForWaiters(scope, place)
	}
	u.queues = append(u.queues, q)
}

// awaitWrites returns when each holder has written again, and not before the given time.
func (u *rollingUpgrade) awaitWrites(notBefore time.Time) {
	u.t.Helper()
	poll.Until(waitTimeout, 100*time.Millisecond, func() bool { return !time.Now().Before(notBefore) })
	earlier := len(u.provider.Log())
	for _, q := range u.queues {
		hasWritten := poll.Until(waitTimeout, 100*time.Millisecond, func() bool {
			for _, e := range u.provider.Log()[earlier:] {
				if e.Scope == q.scope && e.Token == q.epoch {
					return true
				}
			}
			return false
		})
		if !hasWritten {
			u.finishQueues() // prints why, and counts the jobs that were not harmed
			require.FailNow(u.t, "the holder of "+q.scope+" writes no more")
		}
	}
}

// finishQueues ends the holders, and checks that the waiters run in their order.
func (u *rollingUpgrade) finishQueues() {
	u.t.Helper()
	require.NoError(u.t, os.WriteFile(u.stopFile, nil, 0o600))
	for _, q := range u.queues {
		u.finishJob(q.holder)
		last := q.epoch
		for _, waiter := range q.waiters {
			epoch := readEpoch(waiter)
			assert.Greater(u.t, epoch, last, q.scope)
			last = epoch
			u.finishJob(waiter)
		}
	}
}

// makeRecords stores each kind of lease through the first node and through the last one. The function
// that it returns uses them from the other of the two.
func (u *rollingUpgrade) makeRecords() (use func()) {
	u.t.Helper()
	first, last := u.nodes[0], u.nodes[len(u.nodes)-1]
	uses := []func(){
		u.makeKeep(first, last), u.makeKeep(last, first),
		u.makeGivenBackLease(first, last), u.makeGivenBackLease(last, first),
		u.makeDelegation(first, last), u.makeDelegation(last, first),
	}
	return func() {
		u.t.Helper()
		for _, use := range uses {
			use()
		}
	}
}

// makeKeep keeps a scope for a pipeline. Nobody else gets it, and the next job of the pipeline does.
func (u *rollingUpgrade) makeKeep(node, other *cluster.Sidecar) (use func()) {
	u.t.Helper()
	scope := u.newScope("kept")
	plan := u.runJob(u.old, node, scope, "--lineage", scope, "--keep-for", "1h")
	return func() {
		u.t.Helper()
		u.userWith(u.new).startJob(other, scope, "true").requireExit(exitBusy)
		require.Greater(u.t, u.runJob(u.new, other, scope, "--lineage", scope, "--if-kept"), plan)
	}
}

// makeGivenBackLease gives a scope back while its job runs. The job does its work, and then
// reports that it could not keep the scope.
func (u *rollingUpgrade) makeGivenBackLease(node, other *cluster.Sidecar) (use func()) {
	u.t.Helper()
	scope := u.newScope("given-back")
	j := u.startJob(u.old, node, scope, writeLater, "--lineage", scope, "--keep-for", "1h")
	epoch := readEpoch(j)
	u.userWith(u.old).mustRun("give-back", "--socket", other.Socket, "--scope", scope, "--lineage", scope)
	return func() {
		u.t.Helper()
		j.goesOn("")
		require.Contains(u.t, u.finishWith(j, exitRefused), "is not kept")
		require.Greater(u.t, u.runJob(u.new, other, scope), epoch)
	}
}

// makeDelegation leaves a scope delegated to a node. That node uses it, and then another one recalls it.
func (u *rollingUpgrade) makeDelegation(node, other *cluster.Sidecar) (use func()) {
	u.t.Helper()
	scope, before := u.delegateScope(node)
	return func() {
		u.t.Helper()
		after := u.runJob(u.new, node, scope)
		require.Greater(u.t, after, before)
		require.Greater(u.t, u.runJob(u.new, other, scope), after)
	}
}

// delegateScope runs jobs on a new scope until it is delegated. It also returns the last epoch.
func (u *rollingUpgrade) delegateScope(node *cluster.Sidecar) (scope string, epoch uint64) {
	u.t.Helper()
	scope = u.newScope("delegated")
	u.runJob(u.old, node, scope)
	isDelegated := poll.Until(waitTimeout, time.Millisecond, func() bool {
		epoch = u.runJob(u.old, node, scope)
		return strings.Contains(u.userWith(u.old).mustRun("explain", scope), "is delegated to node "+node.Node)
	})
	require.True(u.t, isDelegated, scope)
	return scope, epoch
}
