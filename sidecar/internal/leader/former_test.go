package leader_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// termRequest writes the Lease with an acquireTime, as client-go does. Each term has another one.
func termRequest(term int) request {
	spec := fmt.Sprintf(`{"holderIdentity": "a", "leaseDurationSeconds": 15, "acquireTime": "2026-01-01T00:00:%02d.000000Z"}`, term)
	return request{Method: "PUT", URL: leases + "/shop", Body: `{"metadata": {"name": "shop"}, "spec": ` + spec + `}`}
}

func (c *controller) leadInTerm(term int) string {
	c.t.Helper()
	require.EventuallyWithT(c.t, func(t *assert.CollectT) {
		resp := c.send(termRequest(term))
		require.Equal(t, http.StatusOK, resp.Status, resp.Body)
	}, waitTimeout, 10*time.Millisecond)
	return c.requireToken(c.createPod())
}

func (c *controller) readLease() response {
	return c.send(request{Method: "GET", URL: leases + "/shop"})
}

// recoverLease does what client-go 0.38 does with Recovery: it renews its first term until that succeeds, or
// until the Lease is missing.
func (c *controller) recoverLease() (hasRecovered bool) {
	c.t.Helper()
	c.requireRefusal(c.send(termRequest(1)), 412, wasLost)
	c.clock.Advance(leaseDuration)
	require.Eventually(c.t, func() bool {
		if c.readLease().Status == http.StatusNotFound {
			return true
		}
		hasRecovered = c.send(termRequest(1)).Status == http.StatusOK
		return hasRecovered
	}, waitTimeout, 10*time.Millisecond, "it neither recovers nor gives up")
	return hasRecovered
}

func (c *controller) loseBySilence() {
	c.clock.Advance(leaseDuration)
	c.requireRefusal(c.createPod(), 412, wasLost)
	c.awaitFree()
}

func (c *controller) loseByForce() {
	c.sidecar.Authority.ForceRelease(c.scope, "alice", "test")
	require.Eventually(c.t, func() bool { return strings.Contains(c.createPod().Body, wasLost) }, waitTimeout, 5*time.Millisecond)
}

func TestRecovery_ContinuesIfNobodyElseHasHeldTheScope(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	token := c.leadInTerm(1)
	old := c.startChild()
	for _, meanwhile := range []func(){func() {}, f.restart} {
		c.loseBySilence()
		meanwhile()
		require.True(t, c.recoverLease())
		require.Greater(t, f.requireToken(c.createPod()), token)
		require.Equal(t, http.StatusPreconditionFailed, old.createPod().Status)
	}
}

func TestRecovery_OutlastsARenewalThatFails(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	c.leadInTerm(1)
	c.loseBySilence()
	f.requireRefusal(c.send(termRequest(1)), 412, wasLost)
	f.clock.Advance(leaseDuration)
	f.handleNext(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	c.leadInTerm(1)
}

func TestRecovery_GivesUpIfItsWorkMayBeOutdated(t *testing.T) {
	for name, lose := range map[string]func(*controller){
		"force release": (*controller).loseByForce,
		"another holder": func(c *controller) {
			c.loseBySilence()
			c.sidecar.Authority.Occupy(c.scope)
			c.sidecar.Authority.Vacate(c.scope)
		},
		"force release before a restart of the sidecar": func(c *controller) {
			c.loseByForce()
			c.restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := setup(t)
			c := f.startController("a")
			token := c.leadInTerm(1)
			lose(c)
			require.False(t, c.recoverLease())
			f.requireRefusal(c.createPod(), 412, wasLost)
			f.requireRefusal(c.send(termRequest(1)), 412, "It cannot recover")
			require.Equal(t, http.StatusOK, f.startController("b").readLease().Status)
			require.Greater(t, c.leadInTerm(2), token)
		})
	}
}

// client-go keeps the acquireTime if the Lease still names the candidate.
func TestRecovery_IsNotMistakenForANewElection(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	token := c.leadInTerm(1)
	c.loseByForce()
	require.False(t, c.recoverLease())

	create := termRequest(2)
	create.Method, create.URL = "POST", leases
	f.handleNext(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusConflict) })
	require.Eventually(t, func() bool { return c.send(create).Status == http.StatusConflict }, waitTimeout, 10*time.Millisecond)
	require.Equal(t, http.StatusOK, c.readLease().Status)
	require.Greater(t, c.leadInTerm(1), token)
}
