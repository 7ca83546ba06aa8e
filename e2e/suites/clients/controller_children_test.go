package clients_test

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/promise"
)

// deployTwice deploys, waits in the middle of its work until the test wakes it, and deploys again.
const deployTwice = `
deploy() {
	git commit -q --allow-empty -m "$1"
	git push "$BY_BASE_URL/shop.git" "HEAD:refs/heads/$NAME-$1-base-url"
	git push "$INTERCEPTED/shop.git" "HEAD:refs/heads/$NAME-$1-intercept"
	git push "$RAW/shop.git" "HEAD:refs/heads/$NAME-$1-connect"
	kubectl create configmap "$NAME-$1-kubectl"
	echo "tried $1"
}
git init -q "$NAME" && cd "$NAME" && git config user.name ci && git config user.email ci@example.com
deploy early
until [ -e "../wake-$NAME" ]; do kill -0 $PPID || exit; sleep 0.1; done
deploy late`

// gitOps is a control plane and two git servers. The sidecars can read the requests of only one of them.
type gitOps struct {
	*controlPlane
	readable, raw *recorder
	repositories  []string
}

func newGitOps(t *testing.T) *gitOps {
	g := &gitOps{controlPlane: newControlPlane(t)}
	startGit := func() *recorder {
		s := newSite(t)
		g.repositories = append(g.repositories, filepath.Join(s.dir, "shop.git"))
		return s.startRecorder(startGitBackend(s), true)
	}
	g.readable, g.raw = startGit(), startGit()
	g.providers = []any{
		map[string]any{"name": "git", "url": g.readable.url, "ca_file": g.readable.caFile, "profile": "git", "intercept": true},
		map[string]any{"name": "raw", "url": strings.Replace(g.raw.url, "https", "connect", 1), "networks": []string{"127.0.0.0/8"}},
	}
	return g
}

func (g *gitOps) startReplica(name string, isFenced bool) *cluster.Process {
	kubeconfig := g.kubeconfig
	baseURL := g.readable.url
	proxy := ""
	roots := []string{g.readable.caFile, g.raw.caFile}
	if isFenced {
		_, dir := g.startSidecar(cluster.SidecarConfig{Node: name, Session: patient}, g.tokenFile)
		kubeconfig, proxy = filepath.Join(dir, "kubeconfig"), "http://"+g.proxyListen
		baseURL = proxy + "/git"
		roots = append(roots, g.interceptionCAFile(name))
	}
	bundle := g.site.writeServerFile(name+"-roots.pem", g.site.runShell("cat "+strings.Join(roots, " ")))
	return g.startLibraryController("deploy", name, "DEPLOY="+deployTwice, "KUBECONFIG="+kubeconfig, "HTTPS_PROXY="+proxy,
		"GIT_SSL_CAINFO="+bundle, "BY_BASE_URL="+baseURL, "INTERCEPTED="+g.readable.url, "RAW="+g.raw.url)
}

// startLibraryController starts the controller of the folder libraries.
func (k *controlPlane) startLibraryController(call, name string, env ...string) *cluster.Process {
	s := k.site
	p, err := cluster.Start(cluster.Command{
		Name:    "controller-" + name,
		Path:    "libraries",
		Args:    []string{"controller", call},
		Dir:     s.dir,
		Prepare: func(cmd *exec.Cmd) { cmd.Dir, cmd.Env = s.work, slices.Concat(s.env, env, []string{"NAME=" + name}) },
	})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { p.Kill() })
	return p
}

// listLanded returns the ways by which the writes of one deployment have arrived.
func (g *gitOps) listLanded(deployment string) []string {
	names := g.kubectl("get configmaps -o name")
	for _, repository := range g.repositories {
		names += g.site.runShell("git -C " + repository + " branch")
	}
	var ways []string
	for _, match := range regexp.MustCompile(deployment+`-(\S+)`).FindAllStringSubmatch(names, -1) {
		ways = append(ways, match[1])
	}
	return ways
}

func (k *controlPlane) awaitLogText(p *cluster.Process, text string) {
	k.site.t.Helper()
	k.waitUntil(nil, p.Name+" does not log "+text, func() bool {
		hasExited, log := isClosed(p.Gone()), k.readLog(p)
		require.False(k.site.t, hasExited && !strings.Contains(log, text), "%s has exited:\n%s", p.Name, log)
		return strings.Contains(log, text)
	})
}

func TestController_ChildrenDeployOnlyWhileItLeads(t *testing.T) {
	t.Parallel()
	requirePrograms(t, true, "libraries")
	requirePrograms(t, false, "git", "kubectl", "kube-apiserver", "etcd")
	allWays := []string{"base-url", "intercept", "connect", "kubectl"}
	for name, isFenced := range map[string]bool{"no sidecar": false, "a sidecar each": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGitOps(t)
			first := g.startReplica("first", isFenced)
			g.awaitLogText(first, "tried early")
			require.ElementsMatch(t, allWays, g.listLanded("first-early"), g.readLog(first))

			require.NoError(t, first.Pause())
			second := g.startReplica("second", isFenced)
			g.awaitLogText(second, "tried early")
			require.ElementsMatch(t, allWays, g.listLanded("second-early"), g.readLog(second))

			require.NoError(t, first.Resume())
			g.site.runShell("touch wake-first")
			g.awaitLogText(first, "tried late")
			g.awaitLeadershipLost(first)
			stale := g.listLanded("first-late")
			if !isFenced {
				require.ElementsMatch(t, allWays, stale, "without a sidecar the test must show the fault")
				return
			}
			if len(stale) > 0 {
				promise.Kept(t, fmt.Errorf("the children of a former leader have written by %q", stale))
			}
			require.Regexp(t, `was lost by "first".*\(POST /api/v1/namespaces/default/configmaps\)`, g.readLog(first))
		})
	}
}

func TestController_RecoversOnlyIfItsWorkIsNotOutdated(t *testing.T) {
	t.Parallel()
	requirePrograms(t, true, "libraries")
	requirePrograms(t, false, "kubectl", "kube-apiserver", "etcd")
	k := newControlPlane(t)
	_, dir := k.startSidecar(cluster.SidecarConfig{Node: "node-1", Session: patient}, k.tokenFile)
	k.site.setenv("FORGEYARD_CONFIG=" + k.stack.Authority.OperatorConfig)
	controller := k.startLibraryController("deploy-and-recover", "one", "KUBECONFIG="+filepath.Join(dir, "kubeconfig"), "DEPLOY=kubectl create configmap plan-$$")
	tokens := map[string]bool{}
	countTokens := func() int {
		for _, a := range k.front.takeArrivals() {
			if strings.Contains(a.request, "/configmaps") {
				tokens[a.token] = true
			}
		}
		return len(tokens)
	}
	k.waitUntil(controller, "the leader does not write", func() bool { return countTokens() == 1 })

	require.NoError(t, controller.Pause())
	k.waitUntil(controller, "the scope is not released", func() bool {
		return !strings.Contains(k.site.runShell("forgeyard explain "+leaderScope), "is owned")
	})
	require.NoError(t, controller.Resume())
	k.waitUntil(controller, "the leader does not recover", func() bool { return countTokens() == 2 })

	k.site.runShell("forgeyard force-release " + leaderScope + " --reason test --epoch " + slices.Max(slices.Collect(maps.Keys(tokens))))
	k.awaitLeadershipLost(controller)
	require.Contains(t, k.readLog(controller), "It cannot recover")
	require.Equal(t, 2, countTokens(), "it has written under a third hold")
}

func TestController_LeadsAfterACoordinatedElection(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "kubectl", "kube-apiserver", "kube-controller-manager", "etcd")
	const gate = "--feature-gates=CoordinatedLeaderElection=true"
	k := newControlPlane(t, gate, "--runtime-config=coordination.k8s.io/v1beta1=true")
	k.lease = "kube-controller-manager" // its candidates stand for no other
	startReplica := func(node string) *cluster.Process {
		_, dir := k.startSidecar(cluster.SidecarConfig{Node: node, Session: patient}, k.tokenFile)
		return k.startController("controller-"+node, filepath.Join(dir, "kubeconfig"), gate, "--leader-elect-resource-name="+k.lease)
	}
	first := startReplica("node-1")
	k.createReplicaSet(1)
	k.waitUntil(first, "the candidate creates no pod", func() bool { return k.created.Load() == 1 })

	second := startReplica("node-2")
	require.NoError(t, first.Kill())
	k.kubectl("scale replicaset web --replicas 2")
	k.waitUntil(second, "the next candidate creates no pod", func() bool { return k.created.Load() == 2 })
}
