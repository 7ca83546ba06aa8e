package leader_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const unconfirmed = "cannot be confirmed"

// setupWithGrace has the policy reconcile, under which an unclean end can block the scope.
func setupWithGrace(t *testing.T) *fixture {
	return setupWith(t, sidecartest.Options{Grace: time.Hour, OnUncleanEnd: lease.ReconcileAfter})
}

// awaitHold returns the key of a hold for which matches is true.
func (f *fixture) awaitHold(problem string, matches func(ownership.Entry) bool) (key ownership.Key) {
	f.t.Helper()
	require.Eventually(f.t, func() bool {
		for _, h := range f.sidecar.Gate.View().Holds {
			if matches(h) {
				key = h.Term.Key
				return true
			}
		}
		return false
	}, waitTimeout, 5*time.Millisecond, problem)
	return key
}

// suspendHold silences the authority, and returns when the hard deadline of the hold has passed.
func (f *fixture) suspendHold() ownership.Key {
	f.t.Helper()
	f.sidecar.SkipToDeadline()
	return f.awaitHold("the hard deadline does not pass", func(h ownership.Entry) bool {
		return h.Term.State == ownership.Uncertain && !f.sidecar.Clock.Boot().Before(h.Term.Deadline)
	})
}

func (f *fixture) awaitSettling() {
	f.t.Helper()
	f.awaitHold("the gate is not closed", func(h ownership.Entry) bool { return h.Term.Settling })
}

// awaitRelease returns the release of a hold once the authority has accepted it.
func (f *fixture) awaitRelease(held ownership.Term) node.ReleaseCommand {
	f.t.Helper()
	for {
		select {
		case release := <-f.sidecar.Authority.Releases():
			if release.LeaseRef == node.RefOf(held) {
				return release
			}
		case <-time.After(waitTimeout):
			require.FailNow(f.t, "the hold is not released")
		}
	}
}

// leadFromTest makes the test's process the leader, which can have several requests at once.
func (f *fixture) leadFromTest() {
	f.t.Helper()
	require.Eventually(f.t, func() bool { return f.sendFromTest(leaseRequest("test")).Status == http.StatusOK }, waitTimeout, 10*time.Millisecond)
}

// waitingWrite is a write of the test's process.
type waitingWrite struct {
	t    *testing.T
	conn *net.TCPConn
	in   *bufio.Reader
}

// beginWaitingWrite returns when a write waits in the proxy. The hold must not be confirmed.
func (f *fixture) beginWaitingWrite(key ownership.Key) waitingWrite {
	f.t.Helper()
	conn, err := net.Dial("tcp", f.settings.ProxyListen)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { conn.Close() })
	require.NoError(f.t, conn.SetDeadline(time.Now().Add(waitTimeout)))
	w := waitingWrite{t: f.t, conn: conn.(*net.TCPConn), in: bufio.NewReader(conn)}
	w.send(fmt.Sprintf("POST /cloud/machines HTTP/1.1\r\nHost: %s\r\nContent-Length: 2\r\nExpect: 100-continue\r\n\r\n", f.settings.ProxyListen))
	require.Equal(f.t, http.StatusContinue, w.readResponse().Status)
	w.send("{}")
	// It counts as in flight only while its body is read.
	require.Eventually(f.t, func() bool { return f.sidecar.Gate.InFlight(key) == 0 }, waitTimeout, 5*time.Millisecond)
	return w
}

func (w waitingWrite) send(text string) {
	_, err := io.WriteString(w.conn, text)
	require.NoError(w.t, err)
}

func (w waitingWrite) readResponse() response {
	resp, err := http.ReadResponse(w.in, nil)
	require.NoError(w.t, err)
	return toResponse(resp)
}

func TestElection_LeaderOutlastsAnOutage(t *testing.T) {
	f := setupWithGrace(t)
	f.leadFromTest()
	token := f.requireToken(f.sendFromTest(request{Method: "POST", URL: pods}))
	write := f.beginWaitingWrite(f.suspendHold())
	standby := f.startController("standby")
	for range 3 {
		f.clock.Advance(leaseDuration - time.Second)
		require.Equal(t, http.StatusOK, f.sendFromTest(leaseRequest("test")).Status)
		f.requireRefusal(standby.renew(), 412, notLeader)
	}
	f.sidecar.Authority.SetSilent(false)
	require.Equal(t, token, write.readResponse().Body)
}

func TestElection_RejectsRenewalsInAnOutageWithoutAGrace(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	c.lead()
	f.sidecar.Authority.SetSilent(true)
	f.restart()
	f.requireRefusal(c.renew(), 423, unconfirmed)
}

func TestElection_OnlyALeaderRenewsAfterARestartInAnOutage(t *testing.T) {
	t.Run("leader", func(t *testing.T) {
		f := setupWithGrace(t)
		leader, other := f.startController("same"), f.startController("same")
		token := leader.lead()
		f.sidecar.Authority.SetSilent(true)
		for range 2 {
			f.restart()
			require.Equal(t, http.StatusOK, leader.renew().Status)
			f.requireRefusal(other.renew(), 412, notLeader)
		}
		finish := leader.begin(request{Method: "POST", URL: pods})
		f.sidecar.Authority.SetSilent(false)
		require.Equal(t, token, finish().Body)
	})
	t.Run("candidate", func(t *testing.T) {
		f := setupWithGrace(t)
		c := f.startController("a")
		finish := c.beginDelayed(leaseRequest("a"))
		f.sidecar.Authority.SetSilent(true)
		f.sidecar.Stop() // as in a crash, the hold stays although the claim has no response
		f.restart()
		require.NotEqual(t, http.StatusOK, finish().Status)
		f.requireRefusal(c.renew(), 423, unconfirmed)
		f.sidecar.Authority.SetSilent(false)
		c.lead()
	})
}

func TestElection_ReleasesCleanlyAfterAnOutage(t *testing.T) {
	for name, end := range map[string]func(*controller){
		"step down": func(c *controller) { require.Equal(c.t, http.StatusOK, c.send(leaseRequest("")).Status) },
		"exit":      func(c *controller) { c.kill(); c.clock.Advance(time.Second) },
		"silence":   func(c *controller) { c.clock.Advance(leaseDuration) },
	} {
		t.Run(name, func(t *testing.T) {
			f := setupWithGrace(t)
			c, successor := f.startController("a"), f.startController("b")
			token := c.lead()
			f.clock.WaitForTimers(1)
			held := f.sidecar.Gate.Term(f.suspendHold())
			end(c)
			f.awaitSettling()
			f.requireRefusal(successor.createPod(), 412, notLeader) // the election responds while the release waits
			f.sidecar.Authority.SetSilent(false)
			require.Equal(t, lease.Released, f.awaitRelease(held).Why)
			f.awaitFree()
			require.Greater(t, successor.lead(), token)
		})
	}
}

func TestElection_WaitingReleaseOutlastsARestart(t *testing.T) {
	f := setupWithGrace(t)
	c := f.startController("a")
	token := c.lead()
	f.sidecar.Authority.SetSilent(true)
	f.sidecar.Stop()
	f.sidecar.BackdateSession()
	f.restart()
	held := f.sidecar.Gate.Term(f.suspendHold())
	require.Equal(t, http.StatusOK, c.renew().Status)
	require.Equal(t, http.StatusOK, c.send(leaseRequest("")).Status)
	f.awaitSettling()

	f.restart()
	f.sidecar.Authority.SetSilent(false)
	require.Equal(t, lease.Released, f.awaitRelease(held).Why)
	require.Greater(t, c.lead(), token)
}

func TestElection_StepDownRejectsWaitingWrites(t *testing.T) {
	f := setupWithGrace(t)
	f.leadFromTest()
	write := f.beginWaitingWrite(f.suspendHold())
	require.Equal(t, http.StatusOK, f.sendFromTest(leaseRequest("")).Status)
	f.requireRefusal(write.readResponse(), 423, "nothing was sent")
}

func TestElection_ReportsALossAtTheNextRenewal(t *testing.T) {
	f := setupWithGrace(t)
	f.leadFromTest()
	write := f.beginWaitingWrite(f.suspendHold())
	f.sidecar.Authority.ForceRelease(f.scope, "alice", "test")
	f.sidecar.Authority.SetSilent(false)
	f.requireRefusal(write.readResponse(), 412, "nothing was sent")
	f.requireRefusal(f.sendFromTest(leaseRequest("test")), 412, wasLost)
}

func TestElection_DropsAWaitingWriteWhoseCallerHasLeft(t *testing.T) {
	f := setupWithGrace(t)
	f.leadFromTest()
	write := f.beginWaitingWrite(f.suspendHold())
	write.send("GET") // with unread data, net/http does not notice the end of the connection
	require.NoError(t, write.conn.CloseWrite())
	f.sidecar.Authority.SetSilent(false)
	f.requireRefusal(write.readResponse(), 423, "nothing was sent")
}

func TestCandidate_LeavesTheStoreFailureInTheLogWhenItGivesUp(t *testing.T) {
	f := setupWithGrace(t)
	f.sidecar.BeginOutage()
	write := leaseRequest("test")
	write.Roots = f.roots
	impatient := http.Client{Transport: newTransport(write), Timeout: 300 * time.Millisecond}
	defer impatient.CloseIdleConnections()
	require.Eventually(t, func() bool {
		f.sidecar.Keeper.News(node.News{StoreFailure: "the store is full"})
		r, err := http.NewRequestWithContext(t.Context(), write.Method, "https://"+f.settings.Listen+write.URL, strings.NewReader(write.Body))
		if err != nil {
			return false
		}
		r.Header.Set("Content-Type", "application/json")
		if resp, err := impatient.Do(r); err == nil {
			resp.Body.Close()
		}
		return strings.Contains(fmt.Sprint(f.logs.All()), "acquire "+shop+": the store is full")
	}, waitTimeout, 10*time.Millisecond)
}

// pauseMachine lets the hardware clock gain while the authority is silent.
func (f *fixture) pauseMachine() ownership.Key {
	f.t.Helper()
	f.sidecar.Authority.SetSilent(true)
	f.sidecar.Hardware.Advance(time.Minute)
	return f.awaitHold("the pause is not noticed", func(h ownership.Entry) bool { return h.Term.MayBePaused })
}

func TestElection_LeaderWithoutAGraceWritesOnlyAfterAHeartbeatThatFollowsAnAlarm(t *testing.T) {
	f := setupWith(t, sidecartest.Options{IsGuest: true})
	f.leadFromTest()
	token := f.requireToken(f.sendFromTest(request{Method: "POST", URL: pods}))
	write := f.beginWaitingWrite(f.pauseMachine())
	require.Equal(t, http.StatusOK, f.sendFromTest(leaseRequest("test")).Status, "it would exit without its renewal")
	require.False(t, egress.HasUnreadData(write.conn))
	f.sidecar.Authority.SetSilent(false)
	require.Equal(t, token, write.readResponse().Body)
}
