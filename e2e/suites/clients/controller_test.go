package clients_test

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/promise"
)

const leaderScope = "acme/custom:shop"

// defaultSession has the sidecar's defaults.
var defaultSession = cluster.Session{TTL: 15 * time.Second, Interval: 3 * time.Second, UncertainAfter: 9 * time.Second, KillGrace: 3 * time.Second, Margin: time.Second}

// The leader is frozen in the middle of a batch of pods, and woken after its successor has deleted them.
func TestAFormerLeaderCreatesNoPod(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "kubectl", "kube-apiserver", "kube-controller-manager", "etcd")
	long, rounds := os.Getenv("LONG") == "1", 1
	if long {
		rounds = 5
	}
	for _, c := range []struct {
		name          string
		sidecars      int
		freezeSidecar bool
	}{{"no sidecar", 0, false}, {"a sidecar each", 2, false}, {"one sidecar", 1, false}, {"frozen with its sidecar", 2, true}} {
		t.Run(c.name, func(t *testing.T) {
			if c.freezeSidecar && !long {
				t.Skip("runs with LONG=1")
			}
			t.Parallel()
			k, session := newControlPlane(t), patient
			var frozen *cluster.Sidecar
			if c.freezeSidecar {
				session = defaultSession
			}
			configs := []string{k.kubeconfig, k.kubeconfig}
			for i := range c.sidecars {
				sidecar, dir := k.startSidecar(cluster.SidecarConfig{Node: fmt.Sprintf("node-%d", i+1), Session: session}, k.tokenFile)
				configs[i], configs[1] = filepath.Join(dir, "kubeconfig"), filepath.Join(dir, "kubeconfig")
				if c.freezeSidecar && i == 0 {
					frozen = sidecar
				}
			}
			var created, rejected int
			for round := range rounds {
				pods, refusals := k.runTakeover(round, configs, frozen)
				t.Logf("round %d: the former leader created %d pods, and logged %d refusals", round+1, pods, refusals)
				created, rejected = created+pods, rejected+refusals
			}
			switch {
			case c.sidecars == 0:
				require.Positive(t, created, "without a sidecar the test must show the fault")
			case created > 0:
				promise.Kept(t, fmt.Errorf("former leaders have created %d pods", created))
			default:
				require.Positive(t, rejected, "no former leader has tried to write")
			}
		})
	}
}

// The controller gets no kubeconfig. It has a mount namespace with the volumes of docs/guides/controllers.md.
func TestAControllerWithInClusterSettingsLeadsUntilTheAuthorityStops(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "kubectl", "kube-apiserver", "kube-controller-manager", "etcd", "unshare")
	needNamespaces(t)
	k := newControlPlane(t)
	k.checkManifest()
	_, dir := k.startSidecar(cluster.SidecarConfig{Node: "node-1", Session: defaultSession}, "/var/run/secrets/account/token")
	host, port, _ := strings.Cut(k.listen, ":")
	k.site.setenv("KUBERNETES_SERVICE_HOST="+host, "KUBERNETES_SERVICE_PORT="+port, "FILES="+dir, "TOKEN="+k.tokenFile)
	controller := k.site.startServer("unshare", append([]string{"--mount", "sh", "-ec", `
		mount -t tmpfs tmpfs /var/run
		mkdir -p /var/run/secrets/account /var/run/secrets/kubernetes.io/serviceaccount
		cp "$TOKEN" /var/run/secrets/account/token
		mount --bind "$FILES" /var/run/secrets/kubernetes.io/serviceaccount
		exec kube-controller-manager "$@"`, "sh"}, controllerFlags()...)...)
	k.createReplicaSet(3)
	k.waitUntil(controller, "the pods are not created", func() bool { return k.created.Load() == 3 })
	k.requireLeaderShown("node-1")

	require.NoError(t, k.stack.Authority.Kill())
	stopped := time.Now()
	k.awaitLeadershipLost(controller)
	t.Logf("the leader exited %s after the authority", time.Since(stopped).Round(time.Second))
}

func TestController_OutlastsAnOutageAndARestartOfItsSidecar(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "kubectl", "kube-apiserver", "kube-controller-manager", "etcd")
	k, session := newControlPlane(t), defaultSession
	session.Grace = 10 * time.Minute
	sidecar, dir := k.startSidecar(cluster.SidecarConfig{Node: "node-1", Session: session}, k.tokenFile)
	controller := k.startController("leader", filepath.Join(dir, "kubeconfig"))
	k.createReplicaSet(1)
	k.waitUntil(controller, "the pod is not created", func() bool { return k.created.Load() == 1 })

	// client-go renews every 2 s. Ten renewals outlast the hard deadline, and its own renew deadline.
	require.NoError(t, k.stack.Authority.Kill())
	k.awaitRenewals(controller, 10)
	k.kubectl("scale replicaset web --replicas 3")
	k.awaitRenewals(controller, 2)
	require.NoError(t, sidecar.Kill())
	require.NoError(t, sidecar.Restart(t.Context()))
	k.awaitRenewals(controller, 10)
	if k.created.Load() > 1 {
		promise.Kept(t, errors.New("a pod was created under a hold that is not confirmed"))
	}

	require.NoError(t, k.stack.Authority.Restart(t.Context()))
	k.waitUntil(controller, "the same process creates no pods", func() bool { return k.created.Load() >= 3 })
	k.requireLeaderShown("node-1")
}

// awaitRenewals waits until n more writes of the Lease have reached the API server.
func (k *controlPlane) awaitRenewals(controller *cluster.Process, n int) {
	k.site.t.Helper()
	k.front.takeArrivals()
	k.waitUntil(controller, "the Lease is not renewed", func() bool {
		for _, a := range k.front.takeArrivals() {
			if strings.Contains(a.request, "/leases/shop") {
				n--
			}
		}
		return n <= 0
	})
}

// The sidecar has a PID namespace of its own, as in a pod without shareProcessNamespace.
func TestAnInvisibleProcessOnlyReads(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "kubectl", "unshare")
	needNamespaces(t)
	s := newSite(t)
	k := &controlPlane{site: s, front: s.startRecorder(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "pods") }), true)}
	_, dir := k.startSidecar(cluster.SidecarConfig{Node: "node-1", Session: patient, Contained: true}, s.writeServerFile("token", "dummy"))
	k.kubeconfig = filepath.Join(dir, "kubeconfig")
	require.Equal(t, "pods", k.kubectl("get --raw /api/v1/pods"))
	lease := s.writeServerFile("lease.json", `{"spec": {"holderIdentity": "a", "leaseDurationSeconds": 15}}`)
	require.Contains(t, k.kubectl("replace --raw /apis/coordination.k8s.io/v1/namespaces/kube-system/leases/shop -f "+lease+" || true"), "set shareProcessNamespace: true")
	require.Empty(t, k.front.takeArrivals())
}

func needNamespaces(t *testing.T) {
	if out, err := exec.Command("unshare", "--mount", "--pid", "--fork", "true").CombinedOutput(); err != nil {
		require.NotEqual(t, "true", os.Getenv("CI"), "no namespaces: %s", out)
		t.Skipf("namespaces need root: %s", out)
	}
}

// checkManifest has the API server check the example, and the sidecar its configuration.
func (k *controlPlane) checkManifest() {
	manifest, err := filepath.Abs("../../../deploy/kubernetes/controller/deployment.yaml")
	require.NoError(k.site.t, err)
	k.kubectl("label namespace default pod-security.kubernetes.io/warn=restricted")
	k.kubectl("create --warnings-as-errors --validate=strict -f " + manifest)
	config := strings.NewReplacer(
		"/etc/forgeyard-join/ca.pem", k.front.caFile, "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt", k.front.caFile,
		"/etc/forgeyard-join/join.token", k.tokenFile, "/var/lib/forgeyard-sidecar", k.site.dir,
	).Replace(k.kubectl(`get configmap shop-sidecar -o 'jsonpath={.data.sidecar\.yaml}'`))
	k.site.runShell("FORGEYARD_SIDECAR_NODE=shop forgeyard-sidecar check-config -c " + k.site.writeServerFile("example.yaml", config))
}

// controlPlane is an API server that counts the pods it creates.
type controlPlane struct {
	site                  *site
	front                 *recorder
	kubeconfig, tokenFile string // without a sidecar
	created               atomic.Int64
	stack                 *fixture.Stack // nil without a sidecar
	providers             []any          // of each sidecar, beside the API server
	listen, proxyListen   string         // of the last sidecar
	lease                 string         // its name in kube-system; empty: shop
}

func newControlPlane(t *testing.T, apiServerFlags ...string) *controlPlane {
	s := newSite(t)
	k := &controlPlane{site: s, tokenFile: s.writeServerFile("token", "dummy")}
	address, start := prepareAPIServer(s, apiServerFlags...)
	start()
	server := passTo("https", address).(*httputil.ReverseProxy)
	server.ModifyResponse = func(r *http.Response) error {
		if r.StatusCode == http.StatusCreated && strings.HasSuffix(r.Request.URL.Path, "/pods") {
			k.created.Add(1)
		}
		return nil
	}
	k.front = s.startRecorder(server, true)
	k.kubeconfig = s.writeServerFile("kubeconfig", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: c,
  contexts: [{name: c, context: {cluster: c, user: c, namespace: default}}], users: [{name: c, user: {token: dummy}}],
  clusters: [{name: c, cluster: {server: %q, certificate-authority: %q}}]}`, k.front.url, k.front.caFile))
	return k
}

func (k *controlPlane) kubectl(args string) string {
	k.site.t.Helper()
	return k.site.runShell("kubectl --kubeconfig " + k.kubeconfig + " " + args)
}

// startSidecar returns the directory with the files for a controller.
func (k *controlPlane) startSidecar(c cluster.SidecarConfig, tokenFile string) (*cluster.Sidecar, string) {
	if k.stack == nil {
		k.stack = fixture.NewIn(k.site.t, k.site.dir)
		k.stack.StartAuthority(cluster.Serving{Timing: map[string]any{"lock_delay": "3s"}})
	}
	dir := filepath.Join(k.site.dir, c.Node+"-files")
	k.listen, k.proxyListen = randomLoopbackAddress(), randomLoopbackAddress()
	leader := map[string]any{"lease": "kube-system/" + cmp.Or(k.lease, "shop"), "scope": leaderScope, "listen": k.listen, "dir": dir, "token_file": tokenFile}
	apiServer := map[string]any{"name": "cluster", "url": k.front.url, "ca_file": k.front.caFile, "profile": "kubernetes", "leader": leader}
	c.More = map[string]any{"providers": append([]any{apiServer}, k.providers...)}
	if len(k.providers) > 0 {
		leader["proxy_listen"] = k.proxyListen
		c.More["proxy"] = map[string]any{"listen": "127.0.0.1:0", "ca_file": k.interceptionCAFile(c.Node)}
	}
	return k.stack.StartSidecar(c), dir
}

func (k *controlPlane) interceptionCAFile(node string) string {
	return filepath.Join(k.site.dir, node+"-interception.pem")
}

// controllerFlags leave the times of the election at their defaults. The rate limit makes a batch last.
func controllerFlags() []string {
	return []string{"--secure-port", "0", "--controllers", "replicaset-controller", "--leader-elect-resource-name", "shop", "--kube-api-qps", "5", "--kube-api-burst", "1"}
}

func (k *controlPlane) startController(name, kubeconfig string, flags ...string) *cluster.Process {
	s := k.site
	p, err := cluster.Start(cluster.Command{
		Name:    name,
		Path:    "kube-controller-manager",
		Args:    slices.Concat(controllerFlags(), flags, []string{"--kubeconfig", kubeconfig}),
		Dir:     s.dir,
		Prepare: func(cmd *exec.Cmd) { cmd.Dir, cmd.Env = s.dir, s.env },
	})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { p.Kill() })
	return p
}

func (k *controlPlane) createReplicaSet(replicas int) {
	k.kubectl("create -f " + k.site.writeServerFile("replicaset.yaml", fmt.Sprintf(`apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: web}
spec: {replicas: %d, selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: web}]}}}
`, replicas)))
}

// runTakeover returns how many pods the first controller creates after the takeover, and how many
// refusals it logs. sidecar is frozen with it, unless it is nil.
func (k *controlPlane) runTakeover(round int, kubeconfigs []string, sidecar *cluster.Sidecar) (pods, refusals int) {
	t := k.site.t
	k.created.Store(0)
	first := k.startController(fmt.Sprintf("first-%d", round), kubeconfigs[0])
	k.createReplicaSet(500)
	k.waitUntil(first, "the leader creates no pods", func() bool { return k.created.Load() >= 9 }) // batches have 1, 2, 4, 8... pods
	require.NoError(t, first.Pause())
	if sidecar != nil {
		require.NoError(t, sidecar.Pause())
	}
	k.kubectl("scale replicaset web --replicas 0")
	second := k.startController(fmt.Sprintf("second-%d", round), kubeconfigs[1])
	k.waitUntil(second, "no takeover", func() bool { return strings.Contains(k.readLog(second), "successfully acquired lease") })
	k.waitUntil(second, "the successor deletes no pods", func() bool { return k.kubectl("get pods -o name") == "" })
	if k.stack != nil {
		k.requireLeaderShown(strings.TrimSuffix(filepath.Base(filepath.Dir(kubeconfigs[1])), "-files"))
	}

	k.created.Store(0)
	if sidecar != nil {
		require.NoError(t, sidecar.Wake(t.Context()))
	}
	require.NoError(t, first.Resume())
	k.awaitLeadershipLost(first)
	pods, refusals = int(k.created.Load()), len(refusedSync.FindAllString(k.readLog(first), -1))
	require.False(t, isClosed(second.Gone()), "the former leader has ousted its successor:\n%s", second.Tail())

	require.NoError(t, second.Kill())
	k.kubectl("delete replicaset/web")
	k.kubectl("delete --raw /api/v1/namespaces/default/pods")
	k.kubectl("delete --namespace kube-system lease/shop")
	return pods, refusals
}

var refusedSync = regexp.MustCompile(`default/web.* failed with forgeyard: `)

// requireLeaderShown compares the holder of the scope with that of the Lease.
func (k *controlPlane) requireLeaderShown(node string) {
	identity := k.kubectl("get --namespace kube-system lease/shop -o 'jsonpath={.spec.holderIdentity}'")
	shown := k.site.runShell("forgeyard concurrency explain " + leaderScope + " -c " + k.stack.Authority.OperatorConfig)
	require.Regexp(k.site.t, "controller[: ]"+regexp.QuoteMeta(identity), shown)
	require.Contains(k.site.t, shown, node)
}

func (k *controlPlane) awaitLeadershipLost(p *cluster.Process) {
	k.waitUntil(nil, p.Name+" does not exit", func() bool { return isClosed(p.Gone()) })
	require.Contains(k.site.t, k.readLog(p), "leaderelection lost")
}

// waitUntil fails at once if p has exited, unless it is nil.
func (k *controlPlane) waitUntil(p *cluster.Process, problem string, done func() bool) {
	t := k.site.t
	t.Helper()
	require.True(t, poll.Until(waitTimeout, 100*time.Millisecond, func() bool {
		if p != nil && isClosed(p.Gone()) {
			t.Fatalf("%s: %s has exited:\n%s", problem, p.Name, p.Tail())
		}
		return done()
	}), problem)
}

func (k *controlPlane) readLog(p *cluster.Process) string {
	text, err := os.ReadFile(p.Log)
	require.NoError(k.site.t, err)
	return string(text)
}
