package runners_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// stepKinds are the programs that run the step which deploys.
var stepKinds = []string{"node20", "node24", "bash"}

// startServer gives the job $SERVER. The result returns the bodies that have arrived there since its last call.
func (j *job) startServer() (takeWrites func() []string) {
	bodies := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the test sees a part that is missing
		bodies <- string(body)
	}))
	j.t.Cleanup(server.Close)
	j.env = append(j.env, "SERVER="+server.URL)
	return func() (writes []string) {
		for len(bodies) > 0 {
			writes = append(writes, <-bodies)
		}
		return writes
	}
}

// useNode chooses the Node.js of all actions, because act takes it from the PATH.
func (j *job) useNode(name string) {
	require.NoError(j.t, os.Mkdir(j.path("node"), 0o700))
	require.NoError(j.t, os.Symlink(findProgram(j.t, name), j.path("node/node")))
	j.prependPath("node")
}

// startFencedStep runs the recipe of the guide under act. edits are pairs of an old and a new text.
func (j *job) startFencedStep(kind string, edits ...string) *job {
	workflow := "jobs:\n  deploy:\n    runs-on: self-hosted\n    steps:\n" + readRecipe(j.t, "guides/pipelines.md", "BASH_ENV") + `
        id: deploy
        with: {app-version: v 41}
      - if: always()
        run: printf 'the output is %s\n' '${{ steps.deploy.outputs.deployed }}'
`
	if kind == "bash" {
		edits = append(edits, "acme/deploy@v1", "acme/composite@v1")
	} else {
		j.useNode(kind)
	}
	return j.startPrintedWorkflow(strings.NewReplacer(edits...).Replace(workflow))
}

func TestFencedStep_KeepsInputsOutputsAndExitCode(t *testing.T) {
	t.Parallel()
	for _, kind := range stepKinds {
		for _, code := range []int{0, 7} {
			t.Run(kind+"/"+strconv.Itoa(code), func(t *testing.T) {
				t.Parallel()
				s := newSiteForScripts(t)
				j := s.newJob(t)
				takeWrites := j.startServer()
				j.finishWork(code)

				require.Equal(t, code == 0, j.startFencedStep(kind).awaitExit())

				log := j.readLog()
				require.Equal(t, []string{"v 41", "last"}, takeWrites())
				require.Contains(t, log, kind+" "+holding)
				require.Contains(t, log, "the output is v 41")
				require.Equal(t, code == 7, strings.Contains(log, "exit status 7"))
				require.Contains(t, log, "a child has the options []")
				require.NotContains(t, log, "no fence")
				s.requireFree(t, prod)
			})
		}
	}
}

func TestI5_FencedStepLandsNoWriteAfterAForcedRelease(t *testing.T) {
	t.Parallel()
	for _, kind := range stepKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := newSiteForScripts(t)
			j := s.newJob(t)
			takeWrites := j.startServer()
			j.startFencedStep(kind).awaitLog(holding)
			require.Equal(t, []string{"v 41"}, takeWrites())
			epoch := regexp.MustCompile(`holds with epoch (\d+)`).FindStringSubmatch(j.readLog())[1]

			s.runForgeyard(t, s.runner, 0, "force-release", prod, "--epoch", epoch, "--reason", "test", "--config", s.Authority.OperatorConfig)
			j.awaitLog("has got SIGTERM").finishWork(0)

			require.False(t, j.awaitExit())
			require.Contains(t, j.readLog(), "has tried to write last")
			require.Empty(t, takeWrites())
			require.Contains(t, j.readLog(), "exit status 115")
			if kind != "bash" {
				require.Contains(t, j.readLog(), "pre step is under a run: false")
				require.Contains(t, j.readLog(), "post step is under a run: false")
			}
		})
	}
}

func TestFencedStep_DoesNotRunWithoutAScope(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for _, kind := range stepKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			j := s.newJob(t)
			takeWrites := j.startServer()
			j.finishWork(0)

			j.startFencedStep(kind, `scope: "`+prod+`"`, "sidecar-config: sidecar.yaml")

			require.False(t, j.awaitExit())
			require.Contains(t, j.readLog(), "this step cannot be fenced, so it does not run: the job holds no scope")
			require.Empty(t, takeWrites())
		})
	}
}

func TestFencedStep_HasAllScopesInTheirOrder(t *testing.T) {
	t.Parallel()
	j := newSiteForScripts(t).newJob(t)
	j.writeFile("repo/print.cjs", `console.log("node has", process.env.FORGEYARD_SCOPE, process.env.FORGEYARD_2_SCOPE)`)
	const scopes = "acme/environment:b acme/environment:a"

	j.startWorker([]inputs{{"scope": scopes}},
		`NODE_OPTIONS=$FORGEYARD_NODE_OPTIONS node print.cjs`,
		`BASH_ENV=$FORGEYARD_BASH_ENV bash -c 'echo bash has $FORGEYARD_SCOPE $FORGEYARD_2_SCOPE'`)

	require.True(t, j.awaitExit())
	require.Contains(t, j.readLog(), "node has "+scopes)
	require.Contains(t, j.readLog(), "bash has "+scopes)
}

// GitHub runs the post step of an action with a pre step after the release, even if it has skipped the main step.
func TestFencedStep_HasNoVariablesAfterTheRelease(t *testing.T) {
	t.Parallel()
	j := newSite(t).newJob(t)
	require.True(t, j.startWorker([]inputs{{"scope": prod}}).awaitExit())
	exported, err := os.ReadFile(j.path("repo/env-2")) // of the post step
	require.NoError(t, err)
	require.Equal(t, "FORGEYARD_NODE_OPTIONS=\nFORGEYARD_BASH_ENV=\n", string(exported))
}

// GitHub's runner sends these three signals, and only to the process that it has started.
func TestFencedStep_GetsEachSignalOfACancel(t *testing.T) {
	t.Parallel()
	for _, node := range []string{"node20", "node24"} {
		t.Run(node, func(t *testing.T) {
			t.Parallel()
			j := newSiteForScripts(t).newJob(t)
			j.startServer()
			j.useNode(node)
			action := absolutePath(t, "e2e/suites/runners/testdata/actions/deploy/main.cjs")
			j.startWorker([]inputs{{"scope": prod}}, `echo "step $$"; NODE_OPTIONS=$FORGEYARD_NODE_OPTIONS exec node `+action).awaitLog(holding)
			step, err := strconv.Atoi(regexp.MustCompile(`step (\d+)`).FindStringSubmatch(j.readLog())[1])
			require.NoError(t, err)

			require.NoError(t, syscall.Kill(step, syscall.SIGINT))
			j.awaitLog("has got SIGINT")
			require.NoError(t, syscall.Kill(step, syscall.SIGTERM))
			j.awaitLog("has got SIGTERM")
			require.NoError(t, syscall.Kill(step, syscall.SIGKILL))
			j.awaitNoProcesses()
		})
	}
}
