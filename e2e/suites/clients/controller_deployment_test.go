package clients_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// deployment is a controller with a namespace and a Lease of its own. It is restarted when it exits.
type deployment struct {
	*controlPlane
	balancer   *balancer
	times      leaseTimes
	isFenced   bool
	controller *cluster.Process
	sidecar    *cluster.Sidecar // nil: plain
	hasExited  bool
}

var deploymentCount atomic.Int64

// startDeployment returns when the controller has created its first pod.
func startDeployment(t *testing.T, apiServer string, times leaseTimes, isFenced bool) *deployment {
	s, name := newSite(t), fmt.Sprintf("shop-%d", deploymentCount.Add(1))
	b := startBalancer(s, name, passTo("https", apiServer))
	k := &controlPlane{site: s, lease: name, tokenFile: s.writeServerFile("token", "dummy"), front: &recorder{url: "https://" + b.address, caFile: b.caFile}}
	k.kubeconfig = s.writeServerFile("kubeconfig", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: c,
  contexts: [{name: c, context: {cluster: c, user: c}}], users: [{name: c, user: {tokenFile: %q}}],
  clusters: [{name: c, cluster: {server: %q, certificate-authority: %q}}]}`, k.tokenFile, k.front.url, b.caFile))
	d := &deployment{controlPlane: k, balancer: b, times: times, isFenced: isFenced}
	d.sendDirectly(http.MethodPost, "/api/v1/namespaces", fmt.Sprintf(`{"metadata": {"name": %q}}`, name))
	d.sendDirectly(http.MethodPost, "/apis/apps/v1/namespaces/"+name+"/replicasets", `{"metadata": {"name": "web"}, "spec": {
  "replicas": 1, "selector": {"matchLabels": {"app": "web"}},
  "template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "web"}]}}}}`)
	d.startReplica("node-1")
	d.awaitWithRestarts("the first pod is not created", func() bool { return b.created.Load() > 0 })
	d.awaitWithRestarts("the status is not written", func() bool {
		return strings.Contains(d.sendDirectly(http.MethodGet, d.replicaSetPath(), ""), `"fullyLabeledReplicas":1`)
	})
	return d
}

func (d *deployment) replicaSetPath() string {
	return "/apis/apps/v1/namespaces/" + d.balancer.namespace + "/replicasets/web"
}

func (d *deployment) startReplica(node string) {
	if d.isFenced {
		session := defaultSession
		session.Grace = 2 * time.Minute
		sidecar, dir := d.startSidecar(cluster.SidecarConfig{Node: node, Session: session, Settle: 30 * time.Second}, d.tokenFile)
		d.sidecar, d.kubeconfig = sidecar, filepath.Join(dir, "kubeconfig")
	}
	d.runController()
}

func (d *deployment) runController() {
	d.controller = d.startController("controller", d.kubeconfig, "--leader-elect-resource-name="+d.lease,
		fmt.Sprintf("--leader-elect-lease-duration=%ds", d.times.duration),
		fmt.Sprintf("--leader-elect-renew-deadline=%ds", d.times.deadline),
		fmt.Sprintf("--leader-elect-retry-period=%ds", d.times.retry))
}

// sendDirectly bypasses the balancer and its faults.
func (d *deployment) sendDirectly(method, path, body string) string {
	r, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer dummy")
	if method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	d.balancer.apiServer.ServeHTTP(w, r)
	require.Less(d.site.t, w.Code, 300, w.Body.String())
	return w.Body.String()
}

func (d *deployment) awaitWithRestarts(problem string, done func() bool) {
	d.site.t.Helper()
	d.waitUntil(nil, problem, func() bool {
		if isClosed(d.controller.Gone()) {
			d.hasExited = true
			d.runController()
		}
		return done()
	})
}

// measureRecovery asks for one more pod, and waits for it.
func (d *deployment) measureRecovery() recovery {
	start, created := time.Now(), d.balancer.created.Load()
	d.sendDirectly(http.MethodPatch, d.replicaSetPath(), `{"spec": {"replicas": 2}}`)
	d.awaitWithRestarts("the second pod is not created", func() bool { return d.balancer.created.Load() > created })
	return recovery{after: time.Since(start), hasExited: d.hasExited}
}
