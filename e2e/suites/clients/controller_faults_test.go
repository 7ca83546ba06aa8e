package clients_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	recoveryLimit   = 60 * time.Second // how soon after a fault a fenced controller must work again
	freezeAllowance = 5 * time.Second
	informerBackoff = 60 * time.Second // the longest pause of client-go between two attempts to list
)

// leaseTimes are the duration of a Lease, the renew deadline and the retry period, in seconds.
type leaseTimes struct{ duration, deadline, retry int }

var (
	shortLease   = leaseTimes{8, 6, 1}
	defaultLease = leaseTimes{15, 10, 2}
	longLease    = leaseTimes{137, 107, 26} // as in OpenShift
)

// comparison is one row of the table.
type comparison struct {
	fault   string
	lease   leaseTimes
	inject  func(*deployment)
	backoff time.Duration // that client-go may add by itself

	plain, fenced recovery
}

// recovery is how a controller has come through a fault.
type recovery struct {
	after     time.Duration // from the fault, or from its end if it has one, until the next pod
	hasExited bool
}

func (r recovery) String() string {
	if r.hasExited {
		return fmt.Sprintf("%.0f s, after an exit", r.after.Seconds())
	}
	return fmt.Sprintf("%.0f s", r.after.Seconds())
}

// The same kube-controller-manager goes through each fault without a sidecar and behind one.
func TestController_RecoversFromFaultsAsWithoutASidecar(t *testing.T) {
	if os.Getenv("LONG") != "1" {
		t.Skip("runs with LONG=1")
	}
	t.Parallel()
	requirePrograms(t, false, "kube-apiserver", "kube-controller-manager", "etcd")
	address, startServer := prepareAPIServer(newSite(t))
	server := startServer()
	rows := []*comparison{
		{fault: "silent connections", lease: shortLease, inject: silenceConnections},
		{fault: "silent connections", lease: defaultLease, inject: silenceConnections},
		{fault: "silent connections", lease: longLease, inject: silenceConnections},
		{fault: "silent connections during a write", lease: defaultLease, inject: silenceAtNextWrite},
		{fault: "silent connections during a write", lease: longLease, inject: silenceAtNextWrite},
		{fault: "restart of the sidecar", lease: defaultLease, inject: restartSidecar},
		{fault: "restart of the sidecar", lease: longLease, inject: restartSidecar},
		{fault: "429 for three writes", lease: defaultLease, inject: failWrites(http.StatusTooManyRequests)},
		{fault: "500 for three writes", lease: defaultLease, inject: failWrites(http.StatusInternalServerError)},
		{fault: "new token", lease: defaultLease, inject: rotateToken},
		{fault: "rolling update", lease: defaultLease, inject: replaceReplica},
	}
	compareAll(t, address, rows, func() {})

	// These rows share one outage. It lasts until the controllers with the default Lease have exited.
	outage := newOutage(4)
	restarts := []*comparison{
		{fault: "restart of the API server", lease: defaultLease, inject: outage.applyTo},
		{fault: "restart of the API server", lease: longLease, inject: outage.applyTo, backoff: informerBackoff},
	}
	compareAll(t, address, restarts, func() {
		defer close(outage.over)
		outage.awaitBegin(t)
		require.NoError(t, server.Kill())
		startServer()
	})
	checkComparisons(t, append(rows, restarts...))
}

// compareAll runs all rows at once, and meanwhile beside them. They mostly wait, so -parallel does not limit them.
func compareAll(t *testing.T, apiServer string, rows []*comparison, meanwhile func()) {
	var running sync.WaitGroup
	defer running.Wait()
	var started atomic.Int64
	haveAllStarted := func() bool { return int(started.Load()) == 2*len(rows) }
	for _, row := range rows {
		for side, result := range map[string]*recovery{"plain": &row.plain, "fenced": &row.fenced} {
			running.Go(func() {
				t.Run(fmt.Sprintf("%s, %d s, %s", row.fault, row.lease.duration, side), func(t *testing.T) {
					d := startDeployment(t, apiServer, row.lease, side == "fenced")
					started.Add(1)
					d.awaitWithRestarts("another deployment has not started", haveAllStarted) // its load would count
					d.hasExited = false
					row.inject(d)
					*result = d.measureRecovery()
				})
			})
		}
	}
	meanwhile()
}

func checkComparisons(t *testing.T, rows []*comparison) {
	table := []string{"| fault | Lease | plain | fenced |", "|---|---|---|---|"}
	for _, row := range rows {
		line := fmt.Sprintf("| %s | %d s | %s | %s |", row.fault, row.lease.duration, row.plain, row.fenced)
		table = append(table, line)
		assert.LessOrEqual(t, row.fenced.after, recoveryLimit+row.backoff+freezeAllowance, line)
		assert.False(t, row.fenced.hasExited && !row.plain.hasExited, "only the fenced controller has exited: %s", line)
	}
	t.Log("\n" + strings.Join(table, "\n"))
}

func silenceConnections(d *deployment) { d.balancer.silenceConnections() }

func silenceAtNextWrite(d *deployment) {
	var done atomic.Bool
	d.balancer.setInterceptor(func(_ http.ResponseWriter, r *http.Request) bool {
		if !isPodCreation(r) || done.Swap(true) {
			return false
		}
		d.balancer.silenceConnections()
		return true
	})
}

// restartSidecar chooses the worst moment, just after a renewal. It does nothing to a plain controller.
func restartSidecar(d *deployment) {
	renewals := d.balancer.renewals.Load()
	d.awaitWithRestarts("the Lease is not renewed", func() bool { return d.balancer.renewals.Load() > renewals })
	if d.sidecar != nil {
		require.NoError(d.site.t, d.sidecar.Stop())
		require.NoError(d.site.t, d.sidecar.Restart(d.site.t.Context()))
	}
}

func failWrites(status int) func(*deployment) {
	return func(d *deployment) {
		var failed atomic.Int64
		d.balancer.setInterceptor(func(w http.ResponseWriter, r *http.Request) bool {
			if !isPodCreation(r) || failed.Add(1) > 3 {
				return false
			}
			if status == http.StatusTooManyRequests {
				w.Header().Set("Retry-After", "1")
			}
			w.WriteHeader(status)
			return true
		})
	}
}

// rotateToken lets the old token expire after the minute for which client-go caches it.
func rotateToken(d *deployment) {
	require.NoError(d.site.t, os.Rename(d.site.writeServerFile("token.new", "new"), d.tokenFile))
	expiry := time.Now().Add(time.Minute)
	d.awaitWithRestarts("the old token does not expire", func() bool { return time.Now().After(expiry) })
	d.balancer.setInterceptor(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Header.Get("Authorization") == "Bearer new" {
			return false
		}
		w.WriteHeader(http.StatusUnauthorized)
		return true
	})
}

// replaceReplica stops the old pod when the new one stands by.
func replaceReplica(d *deployment) {
	controller, sidecar := d.controller, d.sidecar
	reads := d.balancer.leaseReads.Load()
	d.startReplica("node-2")
	d.awaitWithRestarts("the new replica does not stand by", func() bool { return d.balancer.leaseReads.Load() > reads })
	_ = controller.Stop() // it ends by the signal
	if sidecar != nil {
		require.NoError(d.site.t, sidecar.Stop())
	}
}

// outage is one restart of the API server for several deployments.
type outage struct {
	ready chan struct{} // one element for each deployment
	over  chan struct{}
}

func newOutage(deployments int) *outage {
	return &outage{ready: make(chan struct{}, deployments), over: make(chan struct{})}
}

func (o *outage) applyTo(d *deployment) {
	d.balancer.stop()
	if d.times == defaultLease {
		d.awaitWithRestarts("the controller does not exit", func() bool { return d.hasExited })
	}
	o.ready <- struct{}{}
	d.awaitWithRestarts("the API server does not return", func() bool { return isClosed(o.over) })
	d.balancer.listen()
}

func (o *outage) awaitBegin(t *testing.T) {
	require.Eventually(t, func() bool { return len(o.ready) == cap(o.ready) }, waitTimeout, 100*time.Millisecond, "a deployment has failed")
}
