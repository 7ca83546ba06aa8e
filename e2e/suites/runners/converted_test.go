package runners_test

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// keys are those of a job or a step.
type keys = map[string]any

// conversion is the output of `forgeyard convert -o json`.
type conversion struct {
	Policy keys
	Jobs   []struct{ Job, Step string }
}

// newConvertedSite converts a file, and starts a site with its policy.
func newConvertedSite(t *testing.T, system, text string) (*site, conversion) {
	t.Helper()
	exectest.NeedNamespaces(t)
	var c conversion
	stack := fixture.New(t)
	file := filepath.Join(stack.Dir, "ci.yml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	out, err := stack.Command("convert", system, "--tenant", "acme", "-o", "json", file).Output()
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(out, &c))
	stack.StartAuthority(cluster.Serving{Policy: c.Policy})
	return newSiteOn(t, stack), c
}

// findStep returns the printed step whose title begins with the text, with a command in its place.
func (c conversion) findStep(t *testing.T, title, command string) (step any) {
	t.Helper()
	for _, j := range c.Jobs {
		if strings.HasPrefix(j.Job, title) {
			require.NoError(t, yaml.Unmarshal([]byte(strings.Replace(j.Step, "COMMAND", command, 1)), &step))
			return step
		}
	}
	require.FailNow(t, "no such step", "%s in %v", title, c.Jobs)
	return nil
}

func withKeys(job any, more keys) keys {
	maps.Copy(more, job.(keys))
	return more
}

const (
	// wrappedWork is work as one command.
	wrappedWork = "sh -c '" + work + "'"
	// startedWork is printed by work at any epoch, and is not in the scripts that a runner echoes.
	startedWork = `holds with epoch \d`
)

func (j *job) startWorkflow(runID string, jobs keys) *job {
	j.t.Helper()
	for _, job := range jobs {
		job.(keys)["runs-on"] = "self-hosted"
	}
	j.writeYAML("repo/.github/workflows/ci.yml", keys{"on": "push", "jobs": jobs})
	j.createRepository()
	return j.runAct("--env", "GITHUB_REPOSITORY=acme/shop", "--env", "GITHUB_RUN_ID="+runID)
}

func (j *job) startPipeline(id string, jobs keys) *job {
	j.t.Helper()
	j.writeYAML("repo/.gitlab-ci.yml", jobs)
	j.createRepository()
	return j.runGitLab("--variable", "CI_PROJECT_PATH=acme/shop", "--variable", "CI_PIPELINE_ID="+id)
}

// requireChainFreesItsScope runs a chain whose middle part is work, and holds no lease.
func requireChainFreesItsScope(t *testing.T, s *site, scope string, start func(j *job, id string) *job) {
	t.Helper()
	for _, run := range []struct {
		id   string
		code int
	}{{"1", 3}, {"2", 0}} {
		j := start(s.newJob(t), run.id).awaitLog("the middle has started")
		s.requireHeld(t, scope)
		j.finishWork(run.code)
		require.Equal(t, run.code == 0, j.awaitExit())
		s.requireFree(t, scope)
	}
}

const middleWork = `echo "the middle has" started; ` + work

func TestAConvertedWorkflowFreesItsScope(t *testing.T) {
	t.Parallel()
	s, c := newConvertedSite(t, "github", "concurrency: prod\njobs: {plan: {steps: [{run: x}]}, apply: {needs: plan, steps: [{run: x}]}}")
	requireChainFreesItsScope(t, s, "acme/workflow-group:github:group+acme/shop+prod", func(j *job, id string) *job {
		return j.startWorkflow(id, keys{
			"plan":  keys{"steps": c.findStep(t, "job plan", "true")},
			"apply": keys{"needs": "plan", "steps": append([]any{keys{"run": middleWork}}, c.findStep(t, "job apply", "true").([]any)...)},
			"last":  keys{"needs": []string{"plan", "apply"}, "if": "always()", "steps": c.findStep(t, "a new job that needs all other jobs, with `if: always()`", "")},
		})
	})
}

// An ordinary job stands for the trigger job, which gets no line.
func TestAConvertedGitLabPipelineFreesItsScope(t *testing.T) {
	t.Parallel()
	s, c := newConvertedSite(t, "gitlab", "deploy: {resource_group: prod, trigger: {project: acme/infra, strategy: depend}}")
	requireChainFreesItsScope(t, s, "acme/custom:gitlab:group+acme/shop+prod", func(j *job, id string) *job {
		return j.startPipeline(id, keys{
			"first":  c.findStep(t, "a new job that job deploy needs", ""),
			"deploy": keys{"needs": []string{"first"}, "script": []string{middleWork}},
			"last":   withKeys(c.findStep(t, "a new job that needs job deploy", ""), keys{"needs": []string{"deploy"}, "when": "always"}),
		})
	})
}

func TestOnlyANewerRunReplacesAConvertedJob(t *testing.T) {
	t.Parallel()
	for system, c := range map[string]struct {
		file  string
		start func(j *job, id string, step any) *job
	}{
		"github": {
			"concurrency: {group: 'site-${{ github.ref }}', cancel-in-progress: '${{ github.event_name == ''push'' }}'}\njobs: {publish: {steps: [{run: x}]}}",
			func(j *job, id string, step any) *job {
				return j.startWorkflow(id, keys{"publish": keys{"steps": step}})
			},
		},
		"gitlab": {
			"publish: {interruptible: true, script: x}",
			func(j *job, id string, step any) *job { return j.startPipeline(id, keys{"publish": step}) },
		},
	} {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			s, converted := newConvertedSite(t, system, c.file)
			start := func(id string) *job {
				return c.start(s.newJob(t), id, converted.findStep(t, "job publish", wrappedWork))
			}
			running := start("102").awaitLog(holding)
			older := start("101")
			require.False(t, older.awaitExit())
			require.Contains(t, older.readLog(), "ordinal 102 has already started")
			require.NotRegexp(t, startedWork, older.readLog())
			newer := start("103")
			newer.finishWork(0)
			require.True(t, newer.awaitExit())
			require.False(t, running.awaitExit())
		})
	}
}
