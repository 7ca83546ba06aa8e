package leader_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	notLeader = "not the leader of the Lease system/shop"
	wasLost   = "ownership of acme/custom:shop was lost"
)

func TestAFormerLeaderCannotWriteUnderItsSuccessorsHold(t *testing.T) {
	f := setup(t)
	first, second := f.startController("same"), f.startController("same") // nothing in a request tells them apart
	f.requireRefusal(second.createPod(), 412, notLeader)
	token := first.lead()
	require.Equal(t, "controller:same", f.holder())
	require.Equal(t, "HTTP/2.0", first.createPod().Proto)
	require.Equal(t, token, first.send(request{Method: "POST", URL: pods, Fresh: true}).Body)

	f.clock.Advance(leaseDuration)
	next := second.lead() // on the connection that it had as a standby
	require.Greater(t, next, token)
	f.requireRefusal(first.createPod(), 412, wasLost)
	f.requireRefusal(first.send(request{Method: "POST", URL: pods, Fresh: true}), 412, wasLost)
	f.requireRefusal(first.renew(), 412, wasLost)
	require.Equal(t, next, second.createPod().Body)
}

func TestAnotherProcessCannotOustTheLeader(t *testing.T) {
	f := setup(t)
	leader, other := f.startController("a"), f.startController("b")
	token := leader.lead()
	for _, identity := range []string{"a", "b", ""} {
		f.requireRefusal(other.send(leaseRequest(identity)), 412, notLeader)
	}
	f.requireRefusal(other.send(request{Method: "DELETE", URL: leases + "/shop"}), 412, notLeader)
	require.Equal(t, token, leader.createPod().Body)
}

func TestARejectedClaimElectsNobody(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	f.handleNext(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusConflict) })
	require.Equal(t, http.StatusConflict, c.renew().Status)
	f.requireRefusal(c.createPod(), 412, notLeader)
	f.awaitFree()

	dryRun := leaseRequest("a")
	dryRun.URL += "?dryRun=All"
	require.Equal(t, http.StatusOK, c.send(dryRun).Status)
	f.requireRefusal(c.createPod(), 412, notLeader)
	c.lead()
}

func TestAClaimInFlightAdmitsNoWrite(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	arrived, proceed := make(chan struct{}), make(chan struct{})
	f.handleNext(func(http.ResponseWriter, *http.Request) { close(arrived); <-proceed })
	// The test's own process sends two requests at once.
	claim, write := leaseRequest("b"), request{Method: "POST", URL: pods}
	claimed := make(chan response)
	go func() { claimed <- f.sendFromTest(claim) }()
	<-arrived
	early, rival := f.sendFromTest(write), c.renew()
	close(proceed)
	require.Equal(t, http.StatusOK, (<-claimed).Status)
	f.requireRefusal(early, 412, notLeader)
	f.requireRefusal(rival, 412, notLeader)
	f.requireToken(f.sendFromTest(write))
}

func TestNoClaimLeavesWhileAnotherNodeHoldsTheScope(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	f.sidecar.Authority.Occupy(f.scope)
	f.requireRefusal(c.renew(), 412, shop+" is not granted")
	f.sidecar.Authority.Vacate(f.scope)
	c.lead()
}

func TestARenewalInFlightDuringAFreezeRevivesNothing(t *testing.T) {
	f := setup(t)
	first, second := f.startController("a"), f.startController("b")
	token := first.lead()
	f.clock.Advance(10 * time.Second)
	finish := first.beginDelayed(leaseRequest("a"))
	f.clock.Advance(4 * time.Second)
	require.Equal(t, http.StatusOK, finish().Status)
	f.clock.Advance(10 * time.Second)
	require.Equal(t, token, first.createPod().Body)
	f.clock.Advance(time.Second)
	f.requireRefusal(first.createPod(), 412, wasLost) // 15 s after the arrival, 11 s after the response

	second.lead()
	finish = second.beginDelayed(leaseRequest("b"))
	f.clock.Advance(leaseDuration)
	third := f.startController("c")
	token = third.lead()
	require.Equal(t, http.StatusOK, finish().Status)
	f.requireRefusal(second.createPod(), 412, wasLost)
	require.Equal(t, token, third.createPod().Body)
}

func TestASuccessorWaitsForWritesInFlight(t *testing.T) {
	f := setup(t)
	first, second := f.startController("a"), f.startController("b")
	token := first.lead()
	finish := first.beginDelayed(request{Method: "POST", URL: pods})
	f.clock.Advance(leaseDuration)
	claim := second.renew()
	if write := finish(); write.Body == token { // else a pause of the machine has outlasted settle_timeout
		f.requireRefusal(claim, 412, notLeader)
	}
	require.Greater(t, second.lead(), token)
}

func TestAfterALossRenewalsAreRejectedForOneDuration(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	token := c.lead()
	f.sidecar.Authority.ForceRelease(f.scope, "alice", "test")
	require.Eventually(t, func() bool { return strings.Contains(c.createPod().Body, wasLost) }, waitTimeout, 5*time.Millisecond)
	f.clock.Advance(time.Hour) // the time counts from the first renewal, because the process may be frozen
	f.requireRefusal(c.renew(), 412, wasLost)
	f.clock.Advance(leaseDuration - time.Second)
	f.requireRefusal(c.renew(), 412, wasLost)
	f.clock.Advance(time.Second)
	require.Greater(t, c.lead(), token)
}

func TestTheScopeIsReleasedWithoutASuccessor(t *testing.T) {
	for name, end := range map[string]func(*controller){
		"step down": func(c *controller) {
			require.Equal(c.t, http.StatusOK, c.send(leaseRequest("")).Status)
			c.requireRefusal(c.createPod(), 412, notLeader)
		},
		"exit":    func(c *controller) { c.kill(); c.clock.Advance(time.Second) },
		"silence": func(c *controller) { c.clock.Advance(leaseDuration) },
	} {
		t.Run(name, func(t *testing.T) {
			f := setup(t)
			c := f.startController("a")
			c.lead()
			f.clock.WaitForTimers(1)
			end(c)
			f.awaitFree()
		})
	}
}

func TestALeaderKeepsItsHoldOverARestart(t *testing.T) {
	f := setup(t)
	leader, other := f.startController("same"), f.startController("same")
	token := leader.lead()
	f.restart()
	f.requireRefusal(other.renew(), 412, notLeader)
	f.requireRefusal(other.createPod(), 412, notLeader)
	f.handleNext(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusConflict) }) // the restart has lost a response
	require.Equal(t, token, leader.lead())
}

func TestAStandbyKeepsReadsAndDeclaredRoutes(t *testing.T) {
	f := setup(t)
	f.startController("a").lead()
	standby := f.startController("b")
	for _, r := range []request{
		{Method: "GET", URL: pods + "?watch=true"},
		{Method: "GET", URL: leases + "/shop"},
		{Method: "POST", URL: "/apis/authorization.k8s.io/v1/subjectaccessreviews", Body: "{}"},
		{Method: "POST", URL: "/api/v1/namespaces/default/events", Body: "{}"},
		{Method: "POST", URL: "/apis/coordination.k8s.io/v1beta1/namespaces/system/leasecandidates", Body: "{}"},
		{Method: "PUT", URL: "/apis/coordination.k8s.io/v1alpha2/namespaces/system/leasecandidates/b", Body: "{}"},
	} {
		require.Equal(t, "token ", standby.send(r).Body, r.URL)
	}
	for _, r := range []request{
		{Method: "DELETE", URL: "/api/v1/namespaces/default/events"},
		{Method: "GET", URL: pods + "/web/exec"},
		{Method: "POST", URL: "/apis/coordination.k8s.io/v1beta1/namespaces/other/leasecandidates", Body: "{}"},
		{Method: "POST", URL: leases, Body: `{"metadata": {"name": "other"}, "spec": {"holderIdentity": "b"}}`},
	} {
		f.requireRefusal(standby.send(r), 412, "this process has not renewed it")
	}
}

func TestAnUnreadableWriteOfTheLeaseIsRejected(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	for text, r := range map[string]request{
		"PATCH is not supported":      {Method: "PATCH", URL: leases + "/shop", Body: "{}"},
		"the body must be":            {Method: "PUT", URL: leases + "/shop", Body: "lease"},
		"spec.leaseDurationSeconds 0": {Method: "PUT", URL: leases + "/shop", Body: `{"spec": {"holderIdentity": "a"}}`},
		"spec.holderIdentity of 201":  leaseRequest(strings.Repeat("a", 201)),
	} {
		f.requireRefusal(c.send(r), 400, text)
	}
	require.Empty(t, f.holder())
}

func TestOtherProvidersAreFencedByTheLease(t *testing.T) {
	f := setup(t)
	first, second := f.startController("a"), f.startController("b")
	base := "http://" + f.settings.ProxyListen
	byBaseURL := request{Method: "POST", URL: base + "/cloud/machines"}
	intercepted := request{Method: "POST", URL: "https://cloud.test/machines", Proxy: f.settings.ProxyListen}
	raw := request{Method: "POST", URL: f.provider.URL, Proxy: f.settings.ProxyListen, Fresh: true}
	requireFenced := func(leader, other *controller, why string) {
		token := leader.lead()
		for _, r := range []request{byBaseURL, intercepted} {
			require.Equal(t, token, leader.send(r).Body)
			f.requireRefusal(other.send(r), 412, why)
			r.Method = "GET"
			require.Equal(t, "token ", other.send(r).Body)
		}
		require.Equal(t, "token ", leader.send(raw).Body)
		require.Equal(t, "Precondition Failed", other.send(raw).Body)
	}
	requireFenced(first, second, notLeader)
	f.clock.Advance(leaseDuration)
	requireFenced(second, first, wasLost)

	f.requireRefusal(second.send(request{Method: "GET", URL: base + "/foreign/"}), 403, "is not for "+shop)
	f.requireRefusal(second.send(request{Method: "GET", URL: base + "/missing/"}), 403, "is not configured")
	require.Equal(t, "Forbidden", second.send(request{Method: "GET", URL: "https://missing.test/", Proxy: f.settings.ProxyListen}).Body)
	for _, provider := range []string{"cloud", "cluster"} {
		f.handleNext(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Location", "https://cloud.test/next") })
		require.Equal(t, base+"/cloud/next", first.send(request{Method: "GET", URL: fmt.Sprintf("%s/%s/", base, provider)}).Location)
	}
}

// sendFromTest makes the test's process the caller.
func (f *fixture) sendFromTest(r request) response {
	r.URL = "https://" + f.settings.Listen + r.URL
	r.Roots = f.roots
	r.Fresh = true
	return roundTrip(newTransport(r), r)
}

func TestElection_TellsAStandbyTheCause(t *testing.T) {
	f := setup(t)
	f.sidecar.Authority.Reject(f.scope, lease.Answer{Code: lease.Rejected, Reason: lease.SiteWaits, Detail: "west does not respond"})
	refused := f.startController("a").renew()
	f.requireRefusal(refused, 412, notLeader)
	require.Equal(t, "site-waits", refused.Cause)
}
