package leader_test

import (
	"fmt"
	"net/http"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

const (
	earlierHold    = "belongs to an earlier hold of its controller"
	beforeElection = "was started before"
)

// listWrites returns a write for each kind of address at which the sidecar reads requests.
func (f *fixture) listWrites() []request {
	return []request{
		{Method: "POST", URL: pods},
		{Method: "POST", URL: pods, Fresh: true},
		{Method: "POST", URL: "http://" + f.settings.ProxyListen + "/cloud/machines"},
		{Method: "POST", URL: "https://cloud.test/machines", Proxy: f.settings.ProxyListen},
	}
}

func (c *controller) writeRaw() response {
	return c.send(request{Method: "POST", URL: c.provider.URL, Proxy: c.settings.ProxyListen, Fresh: true})
}

func (c *controller) requireWrites(token string) {
	c.t.Helper()
	for _, r := range c.listWrites() {
		require.Equal(c.t, token, c.send(r).Body, r.URL)
	}
	require.Equal(c.t, "token ", c.writeRaw().Body)
}

func (c *controller) requireNoWrite(why string) {
	c.t.Helper()
	for _, r := range c.listWrites() {
		c.requireRefusal(c.send(r), 412, why)
	}
	require.Equal(c.t, "Precondition Failed", c.writeRaw().Body)
}

// leadAgain lets the Lease of a leader expire, and returns the token of its next hold.
func (c *controller) leadAgain() string {
	c.t.Helper()
	c.clock.Advance(leaseDuration)
	c.requireRefusal(c.renew(), 412, wasLost)
	c.clock.Advance(leaseDuration)
	return c.lead()
}

func TestDescendant_WritesWhileItsControllerLeads(t *testing.T) {
	f := setup(t)
	c, successor := f.startController("a"), f.startController("b")
	token := c.lead()
	child := c.startChild()
	grandchild := child.startChild()
	child.requireWrites(token)
	grandchild.requireWrites(token)
	successor.startChild().requireNoWrite(notLeader)

	f.clock.Advance(leaseDuration)
	successor.lead()
	child.requireNoWrite(wasLost)
	c.startChild().requireNoWrite(wasLost)
}

// Promise: A program that a controller starts writes only under the hold under which it was started. A leader that
// recovers without exiting continues only if nobody else has held its scope.
// Limit: A process that wins a second election can itself send what it prepared in its first term.
func TestDescendant_NeverWritesUnderALaterHold(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	ofStandby := c.startChild()
	first := c.lead()
	ofStandby.requireNoWrite(beforeElection)
	old := c.startChild()
	old.requireWrites(first) // it keeps these connections

	second := c.leadAgain()
	require.Greater(t, second, first)
	c.startChild().requireWrites(second)
	old.requireNoWrite(earlierHold)
	old.startChild().requireNoWrite(earlierHold)
	ofStandby.startChild().requireNoWrite(beforeElection)
	require.NotContains(t, old.createPod().Body, notLeader)
}

func TestDescendant_NeverWritesAfterAStepDown(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	c.lead()
	old := c.startChild()
	require.Equal(t, http.StatusOK, c.send(leaseRequest("")).Status)
	old.requireNoWrite(notLeader)
	c.lead()
	old.requireNoWrite(beforeElection)
}

func TestDescendant_KeepsItsHoldWhenTheLeaderAdoptsIt(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	require.Empty(t, c.send(request{AdoptOrphans: true}).Body)
	c.lead()
	old := c.startChild()
	token := c.leadAgain()

	ofOld, parent := old.leaveOrphan()
	require.Equal(t, c.pid, parent, "by its parent and its start time, it is a new child of the leader")
	ofOld.requireNoWrite(earlierHold)
	ofNew, _ := c.startChild().leaveOrphan()
	ofNew.requireWrites(token)
}

func TestDescendant_CannotWriteAsAnOrphan(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	c.lead()
	orphan, _ := c.startChild().leaveOrphan()
	orphan.requireNoWrite("whose parent has exited")
}

func TestDescendant_NeverWritesOverAConnectionOfALaterHold(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	token := c.lead()
	shared := request{Method: "POST", URL: "http://" + f.settings.ProxyListen + "/cloud/machines", Shared: true}
	require.Equal(t, token, c.send(shared).Body)
	orphan, _ := c.startChild().leaveOrphan()
	require.Equal(t, token, orphan.send(shared).Body)

	c.leadAgain()
	refused := orphan.send(shared)
	f.requireRefusal(refused, 412, fmt.Sprint("also open in process ", orphan.pid))
	require.True(t, refused.Closes, "the leader could never write over this connection again")
}

func TestDescendant_CannotWriteTheLease(t *testing.T) {
	const onlyController = "only the controller in process"
	f := setup(t)
	c := f.startController("a")
	token := c.lead()
	child := c.startChild()
	byBaseURL := leaseRequest("a")
	byBaseURL.URL = "http://" + f.settings.ProxyListen + "/cluster" + byBaseURL.URL
	for _, r := range []request{
		leaseRequest("a"), leaseRequest(""), byBaseURL,
		{Method: "PUT", URL: leases + "/shop/", Body: "{}"}, {Method: "DELETE", URL: leases + "/shop"}, {Method: "DELETE", URL: leases},
	} {
		f.requireRefusal(child.send(r), 412, onlyController)
	}
	require.Equal(t, token, child.send(request{Method: "DELETE", URL: leases + "/other"}).Body)
	require.Equal(t, token, c.send(request{Method: "DELETE", URL: leases + "/shop"}).Body)

	f.clock.Advance(leaseDuration)
	f.requireRefusal(c.createPod(), 412, wasLost)
	f.awaitFree()
	f.requireRefusal(child.renew(), 412, onlyController)
}

func TestDescendant_WritesUnderEachLeaseOfItsController(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	token := c.lead()
	early := c.startChild()
	atOther := *c
	atOther.fixture = newFixture(t, sidecartest.Options{})
	atOther.lead()
	require.Equal(t, token, early.createPod().Body)
	require.Equal(t, token, c.startChild().createPod().Body)
}

func TestDescendant_IsToldThatItsControllerHasNoMark(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	require.NoError(t, unix.Prlimit(c.pid, unix.RLIMIT_LOCKS, &unix.Rlimit{Cur: 100, Max: 100}, nil))
	c.lead()
	c.startChild().requireNoWrite("could not mark the leader")
}

func countOwnReads(t *testing.T) int {
	reads, err := exectest.CountReadCalls("self")
	require.NoError(t, err)
	return reads
}

// It is not parallel, because it counts the reads of the whole process.
func TestDescendant_CostsNoMoreBesideOtherProcesses(t *testing.T) {
	exectest.NeedProcFiles(t)
	const others = 400
	f := newFixture(t, sidecartest.Options{})
	c, standby := f.startController("a"), f.startController("b")
	c.lead()
	child := c.startChild()
	for range others {
		other := exec.CommandContext(t.Context(), "sleep", "1000")
		require.NoError(t, other.Start())
		t.Cleanup(func() { _ = other.Wait() }) // it is killed
	}
	for status, p := range map[int]*controller{http.StatusOK: child, http.StatusPreconditionFailed: standby} {
		before := countOwnReads(t)
		require.Equal(t, status, p.send(request{Method: "POST", URL: pods, Fresh: true}).Status)
		require.Less(t, countOwnReads(t)-before, others)
	}
}
