package convert

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

// Pieces of the examples.
const (
	githubSteps   = "steps: [{run: x}]"
	unordered     = "--process-mode=unordered\n"
	buildkiteLock = "command: x, concurrency: 1, concurrency_group: g"
	lockedProd    = "--locked-environment=prod\n"
	azureJob      = "{job: j, steps: [{bash: x}]}"
	azureDeploy   = "{deployment: d, environment: prod, strategy: {runOnce: {deploy: {steps: [{bash: x}]}}}}"
)

// construct is a setting of a CI system, and what `convert` makes of it.
type construct struct {
	name     string
	result   result
	flags    []string // of its lines
	examples []string // in the format of convertExample
}

// result says whether a construct gets lines, and whether it gets a warning.
type result struct{ hasLines, hasNotes bool }

var (
	onlyConverted     = result{hasLines: true}
	convertedAndNoted = result{hasLines: true, hasNotes: true}
	onlyNoted         = result{hasNotes: true}
)

var constructs = map[plan.System][]construct{
	plan.GitHub: {
		{"`concurrency` of a job", convertedAndNoted, []string{"--mode latest", "--ordinal"}, []string{
			"jobs: {a: {concurrency: g, " + githubSteps + "}}",
		}},
		{"`cancel-in-progress`", convertedAndNoted, []string{"--mode cancel-previous"}, []string{
			"jobs: {a: {concurrency: {group: g, cancel-in-progress: true}, " + githubSteps + "}}",
		}},
		{"`queue: max`", onlyConverted, []string{"--mode queue"}, []string{
			"jobs: {a: {concurrency: {group: g, queue: max}, steps: [{uses: actions/checkout@v4}, {run: x}]}}",
		}},
		{"a group that the entries of a matrix share", convertedAndNoted, nil, []string{
			"jobs: {a: {concurrency: {group: g, queue: max}, strategy: {matrix: {n: [1]}}, " + githubSteps + "}}",
		}},
		{"a group with and without `queue: max`", convertedAndNoted, nil, []string{
			"jobs: {a: {concurrency: {group: g, queue: max}, " + githubSteps + "}, b: {concurrency: g, " + githubSteps + "}}",
		}},
		{"`concurrency` of a workflow with several jobs", convertedAndNoted, []string{"--keep-for"}, []string{
			"concurrency: {group: g, queue: max}\njobs: {a: {" + githubSteps + "}, b: {needs: a, " + githubSteps + "}}",
		}},
		{"`concurrency` of a job that calls a workflow", convertedAndNoted, []string{"--keep-for"}, []string{
			"jobs: {a: {concurrency: {group: g, queue: max}, uses: x}}",
		}},
		{"`concurrency` of a call with a matrix", onlyNoted, nil, []string{
			"jobs: {a: {concurrency: g, uses: x, strategy: {matrix: {n: [1]}}}}",
		}},
		{"`strategy.max-parallel`", onlyNoted, nil, []string{
			"jobs: {a: {strategy: {max-parallel: 1}}}",
		}},
	},
	plan.GitLab: {
		{"`resource_group`, process mode `unordered`", onlyConverted, []string{"--mode queue"}, []string{
			unordered + "a: {resource_group: g, script: x}",
		}},
		{"`resource_group` without `--process-mode`", convertedAndNoted, nil, []string{
			"a: {resource_group: g, script: x}",
		}},
		{"`oldest_first`", convertedAndNoted, []string{"--mode queue"}, []string{
			"--process-mode=oldest_first\na: {resource_group: g, script: x}",
		}},
		{"`newest_first`, `newest_ready_first`", convertedAndNoted, []string{"--mode latest"}, []string{
			"--process-mode=newest_first\na: {resource_group: g, script: x}", "--process-mode=newest_ready_first\na: {resource_group: g, script: x}",
		}},
		{"`resource_group` of a `trigger` with `strategy`", convertedAndNoted, []string{"--keep-for"}, []string{
			unordered + "a: {resource_group: g, trigger: {project: p, strategy: depend}}",
		}},
		{"`resource_group` of a `trigger` without `strategy`, or with `when` or `parallel`", onlyNoted, nil, []string{
			unordered + "a: {resource_group: g, trigger: p}",
			unordered + "a: {resource_group: g, trigger: {project: p, strategy: depend}, rules: [{when: manual}]}",
			unordered + "a: {resource_group: g, trigger: {project: p, strategy: depend}, parallel: 2}",
		}},
		{"`resource_group` of a `trigger`, with `on_job_failure: all`", onlyNoted, nil, []string{
			unordered + "workflow: {auto_cancel: {on_job_failure: all}}\na: {resource_group: g, trigger: {project: p, strategy: depend}}",
			unordered + "workflow: {rules: [{auto_cancel: {on_job_failure: all}}]}\na: {resource_group: g, trigger: {project: p, strategy: depend}}",
		}},
		{"`include` with `rules`", convertedAndNoted, nil, []string{
			unordered + "include: [{local: b.yml, rules: [{if: $A}]}]\n== b.yml\na: {resource_group: g, script: x}",
		}},
		{"`interruptible`", convertedAndNoted, []string{"--mode cancel-previous"}, []string{
			"a: {interruptible: true, script: x}", "a: {interruptible: true, script: x}\nb: {needs: [a]}",
		}},
		{"`interruptible` beside a job that is not", onlyNoted, nil, []string{
			"a: {interruptible: true, script: x}\nb: {}", "a: {interruptible: true, script: x}\nb: {stage: deploy, needs: []}",
		}},
		{"`on_new_commit: interruptible`", convertedAndNoted, []string{"--mode cancel-previous"}, []string{
			"workflow: {auto_cancel: {on_new_commit: interruptible}}\na: {interruptible: true, script: x}\nb: {}",
		}},
		{"`interruptible` or `on_new_commit` in `rules`", onlyNoted, nil, []string{
			".r: [{interruptible: false}]\na: {interruptible: true, script: x, rules: [!reference [.r]]}",
			"workflow: {rules: [{auto_cancel: {on_new_commit: none}}]}\na: {interruptible: true, script: x}",
		}},
		{"`interruptible` in a child pipeline", onlyNoted, nil, []string{
			"a: {trigger: {include: b.yml}}\nb: {trigger: {include: b.yml}}\n== b.yml\nc: {interruptible: true, script: x}",
		}},
	},
	plan.Buildkite: {
		{"`concurrency`, `concurrency_group`, or their map", convertedAndNoted, []string{"--mode queue"}, []string{
			"- {" + buildkiteLock + "}", "- {command: x, concurrency: {group: g, limit: 2}}",
		}},
		{"`concurrency_method: eager`", onlyConverted, []string{"--mode queue"}, []string{
			"- {" + buildkiteLock + ", concurrency_method: eager}",
		}},
		{"`priority` in an eager group", convertedAndNoted, []string{"--priority"}, []string{
			"- {" + buildkiteLock + ", concurrency_method: eager, priority: 3}",
		}},
		{"`cancel_in_progress`", convertedAndNoted, []string{"--mode cancel-previous"}, []string{
			"- {command: x, concurrency: {group: g, limit: 1, method: eager, cancel_in_progress: true}}",
		}},
		{"a concurrency gate", convertedAndNoted, []string{"--keep-for"}, []string{
			"- {" + buildkiteLock + "}\n- wait\n- {" + buildkiteLock + "}",
		}},
		{"a group of a group step, a trigger step or a plugin's steps", onlyNoted, nil, []string{
			"- {group: x, steps: [], concurrency_group: g}", "- {trigger: x, concurrency_group: g}", "- plugins: [{diff: {watch: [{config: {" + buildkiteLock + "}}]}}]",
		}},
		{"`buildkite-agent lock`", onlyNoted, nil, []string{
			"- command: buildkite-agent lock acquire db",
		}},
	},
	plan.Azure: {
		{"exclusive lock, `sequential`", onlyConverted, []string{"--mode queue"}, []string{
			lockedProd + "lockBehavior: sequential\njobs: [" + azureDeploy + "]",
		}},
		{"exclusive lock, `runLatest`", convertedAndNoted, []string{"--mode latest"}, []string{
			lockedProd + "lockBehavior: runLatest\njobs: [" + azureDeploy + "]",
		}},
		{"`lockBehavior: sequential` of a stage", onlyConverted, []string{"--mode queue"}, []string{
			"stages: [{stage: s, lockBehavior: sequential, jobs: [" + azureJob + "]}]",
		}},
		{"`lockBehavior: runLatest` of a stage", convertedAndNoted, []string{"--mode latest"}, []string{
			"stages: [{stage: s, lockBehavior: runLatest, jobs: [" + azureJob + "]}]",
		}},
		{"a locked stage with several jobs", convertedAndNoted, []string{"--keep-for"}, []string{
			lockedProd + "lockBehavior: sequential\njobs: [" + azureDeploy + ", " + azureJob + "]",
		}},
		{"a template of stages", onlyConverted, nil, []string{
			lockedProd + "lockBehavior: sequential\nstages: [{template: t/a.yml}]\n== t/a.yml\nstages: [{template: b.yml}]\n== t/b.yml\nstages: [{stage: s, jobs: [" + azureDeploy + "]}]",
			lockedProd + "lockBehavior: sequential\nextends: {template: a.yml@shared}\n== t/a.yml\nstages: [{stage: s, jobs: [" + azureDeploy + "]}]",
		}},
		{"a variable group in a file with `lockBehavior`", convertedAndNoted, nil, []string{
			"stages: [{stage: s, lockBehavior: sequential, variables: [{group: g}], jobs: [" + azureJob + "]}]",
		}},
		{"a template of jobs", convertedAndNoted, nil, []string{
			lockedProd + "lockBehavior: sequential\njobs: [{template: a.yml}]\n== a.yml\njobs: [" + azureDeploy + "]",
		}},
		{"an environment without `lockBehavior` or `--locked-environment`", onlyNoted, nil, []string{
			"jobs: [" + azureDeploy + "]",
		}},
		{"a lock below `${{ if }}`, or in a parameter", onlyNoted, nil, []string{
			"stages:\n- stage: a\n  ${{ if x }}: {lockBehavior: sequential}",
			"jobs:\n- deployment: d\n  ${{ if x }}: {environment: prod}",
			"stages: [{template: a.yml, parameters: {jobs: [" + azureDeploy + "]}}]\n== a.yml\nstages: [{stage: s, jobs: '${{ parameters.jobs }}'}]",
		}},
		{"`trigger.batch`, `pr.autoCancel`, `maxParallel`", onlyNoted, nil, []string{
			"trigger: {batch: true}\njobs: []", "pr: {autoCancel: true}\njobs: []", "jobs: [{job: j, strategy: {maxParallel: 1}}]",
		}},
	},
	plan.Jenkins: {
		{"`lock(resource)`, `extra`", onlyConverted, []string{"--mode queue"}, []string{
			"lock(resource: 'a', extra: [[resource: 'b']]) { node { echo 'go'; dir('d') { sh \"./x ${a}\" } } }",
		}},
		{"`label`, `quantity`", onlyConverted, []string{"--units"}, []string{
			"lock(label: 'a', quantity: 2) { sh 'x' }\n== j.yaml\nunclassified: {lockableResourcesManager: {declaredResources: [{name: b, labels: a}, {name: c, labels: a}]}}",
		}},
		{"a label expression, or a computed list of resources", onlyNoted, nil, []string{
			"lock(label: 'a && b') { sh 'x' }", "lock(extra: list) { sh 'x' }",
		}},
		{"`skipIfLocked`", onlyConverted, []string{"--skip-if-busy"}, []string{
			"lock('a', skipIfLocked: true) { sh 'x' }",
		}},
		{"`timeoutForAllocateResource`", onlyConverted, []string{"--wait"}, []string{
			"lock('a', timeoutForAllocateResource: 5) { sh 'x' }",
		}},
		{"`priority`", convertedAndNoted, []string{"--priority"}, []string{
			"lock('a', priority: 5) { sh 'x' }",
		}},
		{"`inversePrecedence`", convertedAndNoted, []string{"--mode latest"}, []string{
			"lock('a', inversePrecedence: true) { milestone 1; sh 'x' }",
		}},
		{"`variable`, `resourceSelectStrategy` and other arguments", convertedAndNoted, nil, []string{
			"lock('a', variable: 'V') { sh 'x' }", "lock('a', resourceSelectStrategy: 'random') { sh 'x' }",
		}},
		{"a lock around several stages", convertedAndNoted, []string{"--keep-for"}, []string{
			"lock('a') { stage('x') {}; stage('y') {} }",
		}},
		{"`disableConcurrentBuilds`", convertedAndNoted, []string{"--keep-for"}, []string{
			"options { disableConcurrentBuilds() }",
		}},
		{"`abortPrevious`", convertedAndNoted, []string{"--mode cancel-previous"}, []string{
			"options { disableConcurrentBuilds(abortPrevious: true) }",
		}},
		{"`milestone`, `throttle`, `rateLimitBuilds`, `buildBlocker`, `concurrency` of a stage", onlyNoted, nil, []string{
			"milestone 1", "throttle(['a']) {}", "rateLimitBuilds(throttle: [count: 1])", "buildBlocker(useBuildBlocker: true)", "stage name: 'a', concurrency: 1",
		}},
	},
}

func TestConvert_GivesEachConstructItsLinesAndNotes(t *testing.T) {
	t.Parallel()
	for _, system := range plan.Systems() {
		require.NotEmpty(t, constructs[system], system)
		for _, c := range constructs[system] {
			for _, example := range c.examples {
				r := convertExample(t, system, example)
				assert.Equal(t, c.result.hasLines, len(r.Steps) > 0, "%s: lines of %s", c.name, example)
				assert.Equal(t, c.result.hasNotes, len(r.Notes) > 0, "%s: notes of %s: %v", c.name, example, noteTexts(r))
				for _, flag := range c.flags {
					assert.Contains(t, r.Jobs(""), flag, "%s: %s", c.name, example)
				}
			}
		}
	}
}
