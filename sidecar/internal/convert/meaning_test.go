package convert

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

func TestWhatChangesItsMeaningIsNoted(t *testing.T) {
	t.Parallel()
	const gate = "concurrency: 1, concurrency_group: g"
	const boards = "unclassified: {lockableResourcesManager: {declaredResources: [{name: b1, labels: board arm}]}}"
	for _, c := range []struct {
		system     plan.System
		text, note string
		more       []string
	}{
		{plan.GitHub, "version: 2", "1: not converted: the file is not one workflow", nil},
		{plan.GitHub, "jobs:\n  a:\n    concurrency: {group: g, cancel_in_progress: true}", `3: not converted: concurrency has the unknown key "cancel_in_progress"`, nil},
		{plan.GitHub, "on: [workflow_call]\nconcurrency: g\njobs: {a: {}, b: {}}", "2: if one run calls this workflow twice", nil},
		{plan.GitHub, "concurrency: g\njobs: {a: {if: x}}", "1: the workflow replaces an older run only if job a reaches its line", nil},
		{plan.GitLab, "a: {resource_group: g, trigger: {strategy: depend}}", "1: no job runs after a cancel, so job a then stays kept", nil},
		{plan.Buildkite, "- {" + gate + "}\n- wait\n- {" + gate + "}", "1: no job runs after a cancel, so the gate then stays kept", nil},
		{plan.GitLab, "a: {resource_group: g, trigger: x, parallel: 2}", "1: not converted: job a triggers several pipelines", nil},
		{plan.Jenkins, "lock('a') { stage('x') {}\n stage('y') {} }", "1: if parallel branches of one build reach this lock", nil},
		{plan.GitHub, "jobs:\n  a: {concurrency: g, uses: x, strategy: {matrix: {n: [1]}}}", "2: not converted: job a calls a workflow for each entry", nil},
		{plan.GitHub, "jobs:\n  a: {concurrency: {group: g, cancel-in-progress: true}, uses: x}", "2: job a has no command to wrap", nil},
		{plan.GitHub, "concurrency: g\njobs: {a: {}, b: {needs: a, if: x}}", "1: the workflow cannot pass its scope from job to job", nil},
		{plan.GitHub, "jobs:\n  a:\n    concurrency: g\n    steps: [{uses: actions/deploy-pages@v4}]", "2: job a has work that no line can wrap", nil},
		{plan.GitHub, "concurrency: g\njobs:\n  a: {runs-on: [self-hosted, Windows], steps: [{run: x}]}", `3: job a runs on "Windows"`, nil},
		{plan.GitLab, "default: {before_script: [x]}\na: {resource_group: g, script: y, after_script: z}", "2: job a has 3 steps", nil},
		{plan.Jenkins, "lock('a') { deploy() }", "1: the lock in the build has work that no line can wrap", nil},
		{plan.Jenkins, "jenkins.lock('a') { sh 'x' }", "1: not converted: this lock is a method of another object", nil},
		{plan.Jenkins, "stage name: 'a', concurrency: 1", "1: not converted: the concurrency of a stage", nil},
		{plan.Jenkins, "properties([[$class: 'ThrottleJobProperty']])", "1: not converted: ThrottleJobProperty", nil},
		{plan.Jenkins, "properties([[$class: 'RequiredResourcesProperty']])", "1: not converted: RequiredResourcesProperty", nil},
		{plan.GitLab, "include:\n  - project: p\n    file: [a.yml]", `2: not converted: the included file "a.yml"`, nil},
		{plan.GitLab, "a:\n  extends: .gone", `2: not converted: whatever ".gone" sets`, nil},
		{plan.GitLab, "a:\n  resource_group: !reference [.gone, g]", `2: not converted: whatever ".gone" sets`, nil},
		{plan.GitLab, "default:\n  resource_group: g\na: {}", "2: not converted: no job takes its resource_group from default", nil},
		{plan.GitLab, "a: {}\nb: {interruptible: true}", "2: not converted for jobs that can run after job a has started", nil},
		{plan.GitLab, "a:\n  rules: [{interruptible: true}]", "2: not converted: interruptible in a rule", nil},
		{plan.GitLab, "a: {resource_group: g}", "1: oldest_first waits for the jobs of older pipelines", []string{"--process-mode", "oldest_first"}},
		{plan.GitLab, "a: {resource_group: g, parallel: 2}", "1: newest_first is not converted", []string{"--process-mode", "g=newest_first"}},
		{plan.Buildkite, "- concurrency: 1", "1: not converted: concurrency has no group", nil},
		{plan.Buildkite, "- concurrency_group: g", "1: the step has a group but no limit", nil},
		{plan.Buildkite, "- {concurrency_group: g, concurrency: $N}", `1: the limit "$N" is only known in a build`, nil},
		{plan.Buildkite, "- {group: x, steps: [], " + gate + "}", "1: not converted: concurrency is a setting of command steps", nil},
		{plan.Buildkite, "- concurrency: {group: g, limit: 2, cancel_in_progress: true}", "1: not converted: cancel-previous would stop all 2 jobs", nil},
		{plan.Buildkite, "- {" + gate + "}\n- {" + gate + "}", "1: 2 steps share this group, and are not converted as a gate", nil},
		{plan.Buildkite, "- {" + gate + "}\n- {concurrency: 3, concurrency_group: g}", "2: concurrency group admits 3 at once here, and 1 at", nil},
		{plan.Azure, "jobs: [{deployment: d, environment: prod}]", "1: not converted: the file does not say whether the environment has an exclusive lock", nil},
		{plan.Azure, "jobs: [{deployment: d, environment: prod}]", "1: the files have no lockBehavior for this stage", []string{"--locked-environment", "Pro*"}},
		{plan.Azure, "jobs: [{deployment: d, environment: prod}]", `1: --locked-environment "prd" matches no environment`, []string{"--locked-environment", "prd"}},
		{plan.Azure, "stages: [{template: t.yml}]\nlockBehavior: sequential", "2: not converted: lockBehavior", nil},
		{plan.Azure, "stages: [{template: t.yml}]", `1: not converted here: the template "t.yml"`, nil},
		{plan.Azure, "stages:\n- stage: a\n  ${{ if x }}:\n    lockBehavior: sequential", "4: not converted: lockBehavior depends on a template expression", nil},
		{plan.Jenkins, "lock([label: name] + more) {}", "1: not converted: the resources of this lock are only known in a build", nil},
		{plan.Jenkins, "lock(label: 'a && b') {}", "1: not converted: the label 'a && b' is an expression", nil},
		{plan.Jenkins, "lock(label: 'a', quantity: 2) {}", "1: none of the files declares the label, so a capacity of 2 is assumed", nil},
		{plan.Jenkins, "lock(label: 'a', quantity: n) {}", "1: quantity is only known in a build, so 1 is assumed", nil},
		{plan.Jenkins, "lock('a',\n variable: 'V') {}", "2: the variable 'V' is not set", nil},
		{plan.Jenkins, "lock('a', serverId: 'b') {}", `1: not converted: the argument "serverId" of lock`, nil},
		{plan.Jenkins, "lock('a', inversePrecedence: true) {}", "1: inversePrecedence is not converted", nil},
		{plan.Jenkins, "lock('a', priority: -1) {}", "1: priority -1 is --priority 0", nil},
		{plan.Jenkins, "lock('a', timeoutForAllocateResource: 200, timeoutUnit: 'HOURS') {}", "1: the timeout is cut to 7 days", nil},
		{plan.Jenkins, "lock('a') { sh 'x'; sh 'y' }", "1: the lock in the build has 2 steps", nil},
		{plan.Jenkins, "\nthrottle(['a']) {}", "2: not converted: throttle", nil},
		{plan.Jenkins, "lock('b1') {}\nlock(label: 'board') {}", `1: the resource "b1" is also locked by the label "board"`, []string{write(t, "j.yaml", boards)}},
		{plan.Jenkins, "lock(label: 'arm') {}\nlock(label: 'board') {}", `1: the resource "b1" is locked by the labels "arm" and "board"`, []string{write(t, "j.yaml", boards)}},
	} {
		var notes []string
		for _, n := range converted(t, c.system, c.text, c.more...).Notes {
			notes = append(notes, fmt.Sprintf("%d: %s", n.Line, n.Text))
		}
		require.Contains(t, "\n"+strings.Join(notes, "\n"), "\n"+c.note, c.text)
	}
}

func TestSettingsGiveTheirFlags(t *testing.T) {
	t.Parallel()
	const gate = "concurrency: 1, concurrency_group: g"
	for _, c := range []struct {
		system     plan.System
		text, step string
		more       []string
	}{
		{plan.GitHub, "jobs: {a: {concurrency: {group: g, queue: '${{ vars.Q }}'}}}", `"${{ (vars.Q) == 'max' && 'queue' || 'latest' }}"`, nil},
		{plan.GitHub, "jobs: {a: {concurrency: {group: g, queue: max, cancel-in-progress: '${{ a || b }}'}}}", `"${{ (a || b) && 'cancel-previous' || 'queue' }}"`, nil},
		{plan.GitHub, "jobs: {a: {concurrency: 'github.job-${{github.job}}-${{ github.job_workflow_sha }}'}}", `"github.job-${{''}}-${{ github.job_workflow_sha }}"`, nil},
		{plan.GitHub, "jobs: {a: {concurrency: 'a $(id)'}}", `LOCK_1: "a $(id)"`, nil},
		{plan.GitLab, "spec: {}\n---\na: {resource_group: '%A% $B-${C}'}", `"${A} ${B}-${C}"`, nil},
		{plan.GitLab, "a: {resource_group: '`id` $B'}", "LOCK_1: \"`id` $B\"", nil},
		{plan.GitLab, "a: {resource_group: g}", "--mode latest", []string{"--process-mode", "newest_ready_first"}},
		{plan.GitLab, "workflow: {auto_cancel: {on_new_commit: interruptible}}\na: {interruptible: true}\nb: {}", "--mode cancel-previous", nil},
		{plan.Buildkite, "- {concurrency: 1, concurrency_group: 'a$$b\\$c'}", "group+a:24b:24c ", nil},
		{plan.Buildkite, "- {key: a, " + gate + "}\n- {key: b, depends_on: a}\n- {depends_on: [{step: b}], " + gate + "}", "--keep-for 6h", nil},
		{plan.Buildkite, "- {" + gate + ", concurrency_method: eager, priority: 99}", "--priority 63", nil},
		{plan.Buildkite, "- command: {command: x, " + gate + "}", "group+g ", nil},
		{plan.Buildkite, "- {group: x, steps: [{script: {" + gate + "}}]}", "group+g ", nil},
		{plan.Jenkins, "lock(extra: [[resource: 'a'], [label: 'b', quantity: 2]]) {}", "resource+a --scope acme/custom:jenkins:label+b --units 2", nil},
		{plan.Jenkins, "script.lock('a' + \"\\u00e9\")\n{}", "resource+a:c3:a9 ", nil},
		{plan.Jenkins, "lock(resource: on ? 'a' : 'b' /* c */) {}", "'LOCK_1=' + (on ? 'a' : 'b')", nil},
		{plan.Jenkins, "lock('a') { stage('x') {}\n stage('y') {} }", "--keep-for 6h -- true", nil},
		{plan.Jenkins, "disableConcurrentBuilds abortPrevious: true", "'LOCK_1=' + (currentBuild.startTimeInMillis)", nil},
		{plan.Jenkins, "properties([[$class: 'DisableConcurrentBuildsJobProperty']])", `jenkins job "$JOB_NAME"`, nil},
	} {
		steps := converted(t, c.system, c.text, c.more...).Steps
		require.NotEmpty(t, steps, c.text)
		require.Contains(t, steps[0].Text, c.step, c.text)
	}
}

func TestEveryLockOfAnUndeclaredLabelFitsItsRule(t *testing.T) {
	t.Parallel()
	r := converted(t, plan.Jenkins, "lock(label: 'a') {}\nlock(label: 'a', quantity: 2) {}\nlock(label: 'a', quantity: 1) {}")
	require.Equal(t, 2, r.Policy.Rules[1].Capacity)
	require.Contains(t, r.Steps[0].Command, "--units 2", "without a quantity, the lock takes all")
	require.Contains(t, r.Steps[1].Command, "--units 2")
	require.NotContains(t, r.Steps[2].Command, "--units")
}

func TestJobsThatAreNotCancelledGetNoLine(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"workflow: {auto_cancel: {on_new_commit: none}}\na: {interruptible: true}",
		"default: {interruptible: true}\na: {inherit: {default: [image]}}",
		"a: {stage: build}\nb: {interruptible: true}",
	} {
		require.Empty(t, converted(t, plan.GitLab, text).Steps, text)
	}
}

func TestOnlyCodeIsRead(t *testing.T) {
	t.Parallel()
	r := converted(t, plan.Jenkins, `#!/usr/bin/env groovy
// lock('comment') {
/* lock('comment') {
*/
def lock(name) { mutex.lock() }
def a = 4 / 2, b = n++ / 2, c = name =~ /lock\('x'\/ {"/, d = $/ lock('x') ' /$
sh '''
  lock('shell') { '
'''
echo "${ a ? "lock('x') }" : '}' } \" lock('x') { $"
def lock = 1
lock('real') { sh 'x' }
`)
	require.Len(t, r.Steps, 1)
	require.Equal(t, 12, r.Steps[0].Line)
	require.Empty(t, r.Notes)
}

func TestOrdinal_IsThatOfTheTriggeringRun(t *testing.T) {
	t.Parallel()
	want := []plan.Setting{{Name: "LOCK_1", Value: "${{ github.event.workflow_run.id || github.run_id }}"}}
	for _, on := range []string{"{workflow_run: {workflows: [tests]}}", "[push, workflow_run]", "workflow_call", "\n  workflow_call:"} {
		for _, jobs := range []string{
			"jobs: {a: {concurrency: g, steps: [{run: x}]}}",
			"jobs: {a: {concurrency: g, uses: x}}",
			"concurrency: {group: g, cancel-in-progress: true}\njobs: {a: {steps: [{run: x}]}, b: {steps: [{run: x}]}}",
		} {
			text := "on: " + on + "\n" + jobs
			r := convertExample(t, plan.GitHub, text)
			require.Equal(t, want, r.Steps[0].Env, text)
			require.Contains(t, r.Steps[0].Command, `--ordinal "$LOCK_1"`, text)
			require.NotContains(t, r.Jobs(""), `--ordinal "$GITHUB_RUN_ID"`, text)
		}
	}
}
