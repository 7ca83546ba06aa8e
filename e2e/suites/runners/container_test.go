package runners_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// functions are for the script of a job. talk sends one line on a raw connection, which stays open.
const functions = `
put() { curl -sS -X PUT -d "$1" "${2:-$FORGEYARD_URL_PLANS}/prod"; }
talk() { local at=${2:-$FORGEYARD_ADDR_ECHO}; exec 3<>"/dev/tcp/${at%:*}/${at#*:}"; echo "$1" >&3; head -n 1 <&3; }
await() { while [ ! -s "$CODE" ]; do sleep 0.1; done; }
export -f put talk await
`

func newSiteWithProviders(t *testing.T, more ...cluster.Provider) *site {
	t.Helper()
	s := newSite(t)
	s.addProviders(t, more...)
	return s
}

// addProviders gives the runner the providers plans, which says whether a write has a token, and echo.
func (s *site) addProviders(t *testing.T, more ...cluster.Provider) {
	t.Helper()
	plans := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the test sees a part that is missing
		fmt.Fprintf(w, "%s has a token: %t\n", body, r.Header.Get("Fencing-Token") != "")
	}))
	t.Cleanup(plans.Close)
	providers := append(more, cluster.Provider{Name: "plans", URL: plans.URL}, cluster.Provider{Name: "echo", URL: "tcp://" + startEchoServer(t)})
	s.runner = s.startNode(t, cluster.SidecarConfig{Node: "with-providers", Providers: providers})
}

// startEchoServer returns the address of a server that responds to each line.
func startEchoServer(t *testing.T) string {
	t.Helper()
	echo, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { echo.Close() })
	go func() {
		for c, err := echo.Accept(); err == nil; c, err = echo.Accept() {
			go func() {
				defer c.Close()
				for lines := bufio.NewScanner(c); lines.Scan(); {
					fmt.Fprintf(c, "%s is echoed\n", lines.Text())
				}
			}()
		}
	}()
	return echo.Addr().String()
}

// startContainer runs a script as process 1 of a container. Flags such as --net give it further namespaces.
func (j *job) startContainer(script string, flags ...string) *job {
	j.t.Helper()
	exectest.NeedRoot(j.t, "for namespaces")
	return j.start("unshare", append(flags, "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-ec", script)...)
}

func (j *job) startWithOwnNetwork(script string) *job {
	j.t.Helper()
	return j.startContainer("ip link set lo up"+functions+script, "--net")
}

func TestAJobInAContainerReachesItsProviders(t *testing.T) {
	t.Parallel()
	s := newSiteWithProviders(t)
	const both = `bash -ec 'put v41; talk v41'`
	for name, script := range map[string]string{
		"run":      `forgeyard run --scope $S -- ` + both,
		"confined": `forgeyard run --scope $S --confine -- ` + both,
		"second":   `forgeyard run --scope $S --scope $S-2 -- bash -ec 'put v41 $FORGEYARD_2_URL_PLANS; talk v41 $FORGEYARD_2_ADDR_ECHO'`,
		"acquire":  `eval "$(forgeyard acquire --scope $S --for 1h --with-key)"; forgeyard run --scope $S -- true; ` + both + `; forgeyard release`,
		"python": `python3 -B -W error -c 'import forgeyard, os, subprocess
with forgeyard.hold(os.environ["S"]) as h:
    subprocess.check_call(["bash", "-ec", "put v41 $0; talk v41 $1", h.base_urls["plans"], h.addresses["echo"]])'`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j, scope := s.newJob(t), "acme/environment:"+name
			j.env = append(j.env, "S="+scope, "PYTHONPATH="+absolutePath(t, "sidecar/client/python"))
			require.True(t, j.startWithOwnNetwork(script).awaitExit())
			require.Contains(t, j.readLog(), "v41 has a token: true\nv41 is echoed\n")
			require.NotContains(t, j.readLog(), "network")
			s.requireFree(t, scope)
		})
	}
}

func TestI5_AContainerIsFencedLikeTheMachine(t *testing.T) {
	t.Parallel()
	s := newSiteWithProviders(t)
	j := s.newJob(t).startWithOwnNetwork(`eval "$(forgeyard acquire --scope acme/environment:prod --for 1h --with-key)"
		setpriv --reuid 65534 bash -c 'put intruder; talk intruder' || true
		talk first
		echo "epoch $FORGEYARD_EPOCH"
		cat <&3 || true
		put stale || true
		(talk stale) || true`).awaitLog("first is echoed\nepoch ")
	epoch := regexp.MustCompile(`(?m)^epoch (\d+)`).FindStringSubmatch(j.readLog())[1]
	s.runForgeyard(t, s.runner, 0, "concurrency", "force-release", "acme/environment:prod", "--epoch", epoch, "--reason", "test", "--config", s.Authority.OperatorConfig)
	require.True(t, j.awaitExit())
	require.NotRegexp(t, "(intruder|stale) (has a token|is echoed)", j.readLog())
}

func TestARunInAContainerOutlivesARestartOfTheSidecar(t *testing.T) {
	t.Parallel()
	s := newSiteWithProviders(t)
	j := s.newJob(t).startWithOwnNetwork(`forgeyard run --scope acme/environment:prod -- bash -ec 'put v41; await
		until put v42 | grep token; do sleep 0.1; done
		until (talk v42) | grep echoed; do sleep 0.1; done'`).awaitLog("v41 has a token")
	require.NoError(t, s.runner.Stop())
	require.NoError(t, s.runner.Restart(t.Context()))
	j.finishWork(0)
	require.True(t, j.awaitExit())
}

func TestAJobInAContainerLearnsWhatItCannotReach(t *testing.T) {
	t.Parallel()
	s := newSiteWithProviders(t, cluster.Provider{Name: "console", URL: "unix://" + filepath.Join(shortdir.New(t), "console")})
	_, port, err := net.SplitHostPort(s.runner.Proxy)
	require.NoError(t, err)
	const run = `
		forgeyard run --scope acme/environment:prod -- echo it runs`

	j := s.newJob(t).startContainer("mount -t tmpfs none " + filepath.Join(s.runner.DataDir(), "holds") + run)
	require.True(t, j.awaitExit())
	require.Regexp(t, `socket of provider "console" is not in .* Mount .*/holds into the container.*\nit runs`, j.readLog())

	j = s.newJob(t).startWithOwnNetwork(`python3 -m http.server --bind 127.0.0.1 ` + port + ` >/dev/null 2>&1 &
		until (: <>/dev/tcp/127.0.0.1/` + port + `) 2>/dev/null; do sleep 0.1; done` + run)
	require.True(t, j.awaitExit())
	require.Regexp(t, `another network than its sidecar.*address already in use.*\nit runs`, j.readLog())
}

// readRecipe returns the first block of a page under docs/ that contains a text.
func readRecipe(t *testing.T, name, text string) string {
	t.Helper()
	page, err := os.ReadFile(root + "docs/" + name)
	require.NoError(t, err)
	for _, block := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], text) {
			return block[1]
		}
	}
	require.FailNow(t, "no such block", "%s: %s", name, text)
	return ""
}

// readExample returns a pipeline file that the manual links to.
func readExample(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(root + "docs/examples/ci/" + name)
	require.NoError(t, err)
	return string(text)
}

func TestTheRecipeForHostedRunnersEndsItsSidecarInAContainer(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	recipe := readRecipe(t, "guides/kubernetes.md", "forgeyard-sidecar run")
	for name, c := range map[string]struct {
		script string
		code   int
		check  func(t *testing.T, scope string)
	}{
		"success": {`forgeyard run --scope $S -- true`, 0, s.requireFree},
		"failure": {`forgeyard run --scope $S -- sh -c 'exit 3'`, 3, s.requireFree},
		"cancel":  {`forgeyard run --scope $S -- true; kill $$; sleep 60`, 143, s.requireFree},
		"acquire": {`eval "$(forgeyard acquire --scope $S --for 1h)"`, 0, s.requireInterrupted},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scope := "acme/environment:" + name
			j, with := s.newHostedJob(t, scope, s.Authority.JoinTokenFile)
			require.NoError(t, os.Rename(with["sidecar-config"], j.path("repo/sidecar.yaml")))
			j.env = append(j.env, "S="+scope, "CI_JOB_ID="+name, "FORGEYARD_SIDECAR_JOB_ENABLED=true")
			j.startContainer(recipe + c.script).awaitExit()
			require.Equal(t, c.code, j.cmd.ProcessState.ExitCode())
			c.check(t, scope)
			code, nodes := s.RunAsOperator("nodes")
			require.Zero(t, code, nodes)
			require.NotContains(t, nodes, "job-"+name)
		})
	}
}

func TestRecipeForHostedRunners_FailsAtOnceIfItsSidecarIsRefused(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	token := filepath.Join(t.TempDir(), "join.token")
	require.NoError(t, os.WriteFile(token, []byte("wrong"), 0o600))
	j, with := s.newHostedJob(t, "", token)
	require.NoError(t, os.Rename(with["sidecar-config"], j.path("repo/sidecar.yaml")))
	j.env = append(j.env, "CI_JOB_ID=1", "FORGEYARD_SIDECAR_JOB_ENABLED=true")

	j.startContainer(readRecipe(t, "guides/kubernetes.md", "forgeyard-sidecar run") + "true").awaitExit()

	require.Equal(t, 116, j.cmd.ProcessState.ExitCode())
	require.Contains(t, j.readLog(), "has exited before it was ready")
	require.Contains(t, j.readLog(), "join token unknown")
}

func TestRecipeForHostedRunners_InstallsBothPrograms(t *testing.T) {
	t.Parallel()
	workflow := readExample(t, "hosted-runner.yml")
	find := func(pattern string) string { return regexp.MustCompile(pattern).FindStringSubmatch(workflow)[1] }
	workspace, programs := t.TempDir(), t.TempDir()
	checkout, err := filepath.Abs(root)
	require.NoError(t, err)
	build := strings.Replace(find(`run: (.* go .*)`), " -o bin/ ", " -o "+programs+"/ ", 1) // other tests run the programs in bin
	require.Contains(t, build, programs)
	require.NoError(t, os.Symlink(checkout, filepath.Join(workspace, find(`path: ([^}]+)`))))
	install := exec.CommandContext(t.Context(), "sh", "-ec", build)
	install.Dir = workspace

	out, err := install.CombinedOutput()

	require.NoError(t, err, "%s", out)
	for _, name := range []string{"forgeyard", "forgeyard-sidecar"} {
		require.NoError(t, exec.Command(filepath.Join(programs, name), "--help").Run(), name)
	}
	require.FileExists(t, filepath.Join(workspace, find(`go-version-file: ([^,]+)`)))
	require.FileExists(t, filepath.Join(workspace, find(`uses: (\./.*)`), "action.yml"))
}

// The first step gets no signal, as under `docker exec`.
func TestTheRecipeForContainersPassesACancelOn(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	steps := regexp.MustCompile(`run: \|\n((?: {10}.*\n)+)`).FindAllStringSubmatch(readExample(t, "container.yml"), -1)
	require.Len(t, steps, 2)
	j := s.newJob(t)
	require.NoError(t, os.WriteFile(j.path("repo/deploy.sh"), []byte("#!/bin/sh\ntrap 'echo cleaned up; exit 143' TERM\n"+work), 0o700))
	inOwnFolder := strings.NewReplacer("/tmp/", j.path("tmp")+"/")
	j.start("sh", "-ec", inOwnFolder.Replace(steps[0][1])).awaitLog(holding)
	require.True(t, s.newJob(t).start("sh", "-ec", inOwnFolder.Replace(steps[1][1])).awaitExit())
	require.Contains(t, j.readLog(), "cleaned up")
	require.False(t, j.awaitExit())
	s.requireInterrupted(t, "acme/environment:prod")
}
