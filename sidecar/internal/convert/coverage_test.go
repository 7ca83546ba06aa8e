package convert

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

// convertExample converts several files. The first line of example can be a flag, and a line "== NAME"
// begins a further file.
func convertExample(t *testing.T, system plan.System, example string) plan.Result {
	t.Helper()
	dir, args := t.TempDir(), []string{string(system), "--tenant", "acme"}
	if flag, rest, _ := strings.Cut(example, "\n"); strings.HasPrefix(flag, "--") {
		args, example = append(args, flag), rest
	}
	for file := range strings.SplitSeq("file\n"+example, "\n== ") {
		name, text, _ := strings.Cut(file, "\n")
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		args = append(args, path)
	}
	out, _, err := run("json", args...)
	return parseResult(t, out, err)
}

func noteTexts(r plan.Result) (texts []string) {
	for _, n := range r.Notes {
		texts = append(texts, n.Text)
	}
	return texts
}

// Each template converts without a note if its % is removed. Each addition then gives its note.
func TestWhatALineDoesNotCoverIsNoted(t *testing.T) {
	t.Parallel()
	const (
		unwrapped = "runs without the scope: "
		unknown   = "settings that are not converted: "
		syntax    = "several commands or shell syntax"
	)
	for _, c := range []struct {
		system    plan.System
		template  string
		additions map[string]string
	}{
		{plan.GitHub, "jobs: {a: {concurrency: {group: g, queue: max}, steps: [{run: x}], %}}", map[string]string{
			"container: node": "only a lock", "new-key: 1": unknown + `"new-key"`, "defaults: {run: {shell: pwsh}}": `"shell: pwsh"`,
			"runs-on: '${{ matrix.os }}'": "runs-on with an expression", "runs-on: macos-15": "needs Linux",
		}},
		{plan.GitHub, "jobs: {a: {concurrency: {group: g, queue: max}, steps: [{run: x}, %]}}", map[string]string{
			"{uses: aws/deploy@v1}": unwrapped + `"aws/deploy@v1"`, "{run: y}": "has 2 steps", "{run: y, if: z}": unknown + `"if"`,
			"{uses: actions/checkout@v4, with: {ref: main}}": "checkout of another ref",
		}},
		{plan.GitHub, "jobs:\n a:\n  concurrency: {group: g, queue: max}\n  steps:\n  - run: |\n     # a; b\n     x 'a;b' \"c|d\" ${{ a || b }} \\\n       y %", map[string]string{
			"&& z": syntax, "| z": syntax, "\n     z": syntax, "> file": syntax, `"$(cat version)"`: syntax, "$(date)": syntax,
			"# don't\n     z # it's": syntax, `\"; z \"`: syntax, `"it's $(z a) it's"`: syntax, "${{ a }}#b; z": syntax,
		}},
		{plan.GitHub, "jobs: {a: {concurrency: {group: 'g%', queue: max}, steps: [{run: x}]}}", map[string]string{"${{ github.workspace }}": "has another value in a step"}},
		{plan.GitLab, unordered + "a: {resource_group: g, script: x, extends: .b}\n.c: [y]\n.b: {%}", map[string]string{
			"release: {tag_name: v}": unknown + `"release"`, "image: node": "only a lock", "tags: [saas-windows-medium]": "needs Linux",
			"after_script: [!reference [.c]]": "has 2 steps",
		}},
		{plan.GitLab, unordered + "a: {resource_group: g, script: x}\n%", map[string]string{
			"default: {hooks: {pre_get_sources_script: y}}": unknown + `"hooks"`, "cache: {paths: [state]}": unknown + `"cache"`,
			"pages: {resource_group: g, script: x}": "GitLab Pages", "b: {rules: [{resource_group: h}]}": "no job takes its resource_group from b",
			"b: {resource_group: $CI_JOB_ID, script: x}": "GitLab does not expand CI_JOB_ID", "b: {resource_group: g, script: cd x}": syntax,
			"b: {resource_group: g, script: time x}":         syntax,
			"include: b.yml\n== 1/b.yml\n{}\n== 2/b.yml\n{}": "the paths of 2 arguments end with it",
		}},
		{plan.Buildkite, "- {" + buildkiteLock + ", concurrency_method: eager, %}", map[string]string{
			"plugins: [{docker#v5: {image: node}}]": unwrapped + `"plugin docker#v5"`, "plugins: [ecr#v2]": `"plugin ecr#v2"`, "cache: x": unknown + `"cache"`,
			"agents: {queue: macos}": "needs Linux", "command: null": "has no command", "priority: $P": "only known in a build",
		}},
		{plan.Azure, "stages: [{stage: s, lockBehavior: sequential, jobs: [{job: j, steps: [{bash: x $(A.b)}, %]}]}]", map[string]string{
			"{task: AzureCLI@2}": unwrapped + `"AzureCLI@2"`, "{pwsh: y}": unwrapped + `"pwsh"`, "{template: t.yml}": unwrapped + `"t.yml"`,
			"{bash: y, condition: z}": unknown + `"condition"`, "{'${{ if z }}': [{bash: y}]}": "below a template expression",
		}},
		{plan.Azure, "stages: [{stage: s, lockBehavior: sequential, jobs: [" + azureJob + "], %}]", map[string]string{
			"pool: {vmImage: windows-latest}": "needs Linux", "templateContext: {}": `the key "templateContext"`,
		}},
		{plan.Jenkins, "lock('a') {\n  sh './prepare'\n  %\n}", map[string]string{
			"build job: 'deploy',\n wait: true": unwrapped + `"build job";`, "bat 'x'": unwrapped + `"bat"`, "if (a) { deploy() }": unwrapped + `"if"`,
			"dir('d') { helm.upgrade('secret') }": unwrapped + `"helm.upgrade";`, "lock('b') { sh 'x' }": unwrapped + `"lock"`,
			"environment { A = sh('x') }": unwrapped + `"environment"`,
		}},
		{plan.Jenkins, "lock('a') { sh 'x' }\nlock('b') { sh script: 'x', % }", map[string]string{"script: name": syntax, `script: "${name}"`: syntax}},
		{plan.Jenkins, "node('macos') { sh 'y' }\nnode('linux') { lock('a') { sh 'x' } }\n%", map[string]string{
			"node('macos') { stage('s') { lock('b') { sh 'x' } } }": "needs Linux", "lock('b') { node('macos') { sh 'x' } }": "needs Linux",
			"node(os) { lock('b') { sh 'x' } }": "agent with an expression", "docker.image('i').inside { lock('b') { sh 'x' } }": "in a container",
			"lock('b') { echo deploy(); sh 'x' }": "arguments of echo", `lock('b') { sh "x ${next()}" }`: "arguments of sh",
			`lock('b') { environment { A = "${sh('y')}" }; sh 'x' }`: unwrapped + `"environment"`,
			`lock("b-${env.NODE_NAME}") { node { sh 'x' } }`:         "can change the variables in its name",
		}},
		{plan.Jenkins, "pipeline { stages { stage('s') { steps { lock('a') { sh 'x' } } } }; agent { % } }", map[string]string{
			"docker 'node'": "in a container", "label 'mac'": "needs Linux",
		}},
		{plan.Jenkins, "lock('a') { sh 'x' }\n%", map[string]string{
			"env.JOB_NAME = 'x'": "the file sets JOB_NAME", "if (a) { properties([disableConcurrentBuilds()]) }": "depends on a condition",
		}},
	} {
		assert.Empty(t, convertExample(t, c.system, strings.Replace(c.template, "%", "", 1)).Notes, c.template)
		for addition, note := range c.additions {
			example := strings.Replace(c.template, "%", addition, 1)
			assert.Contains(t, strings.Join(noteTexts(convertExample(t, c.system, example)), "\n"), note, example)
		}
	}
}

func TestAlternativeIncludesKeepTheirOwnGroups(t *testing.T) {
	t.Parallel()
	r := convertExample(t, plan.GitLab, unordered+`include: [{local: a.yml, rules: [{if: $A}]}, {local: b.yml, rules: [{if: $B}]}, {local: c.yml, rules: [{if: $C}]}]
.base: {script: x}
== a.yml
deploy: {extends: .base, resource_group: production}
== b.yml
deploy: {extends: .base, resource_group: review}
== c.yml
deploy: {extends: .base}`)
	require.Len(t, r.Steps, 2)
	require.Regexp(t, `(?s)a.yml:1: job deploy.* production\).*b.yml:1: job deploy.* review\)`, r.Jobs(""))
	require.Len(t, r.Notes, 1)
}

func TestATemplateThatPipelinesUseDifferentlyDropsNoDeployment(t *testing.T) {
	t.Parallel()
	const latest, sequential = "stages: [{template: t.yml}]", "lockBehavior: sequential\nstages: [{template: t.yml}]"
	for _, users := range []string{latest + "\n== b.yml\n" + sequential, sequential + "\n== b.yml\n" + latest} {
		r := convertExample(t, plan.Azure, lockedProd+users+"\n== t.yml\nstages: [{stage: s, jobs: ["+azureDeploy+"]}]")
		require.Len(t, r.Steps, 1)
		require.NotContains(t, r.Steps[0].Command, "--mode latest")
		require.Len(t, r.Notes, 1)
		require.Contains(t, r.Notes[0].Text, "is used with runLatest too")
	}
}

func TestOnlyJobsThatTheirLinesCoverPassAScopeOn(t *testing.T) {
	t.Parallel()
	for job, passes := range map[string]bool{
		githubSteps: true, "steps: [{uses: deploy@v1}]": false, "steps: [{run: x, if: y}]": false, "continue-on-error: true, " + githubSteps: false,
	} {
		r := convertExample(t, plan.GitHub, "concurrency: g\njobs: {a: {"+job+"}, b: {needs: a, "+githubSteps+"}}")
		require.Equal(t, passes, r.Steps[0].Job == "job a", job)
		require.Contains(t, r.Steps[len(r.Steps)-1].Command, "forgeyard give-back")
	}
	r := convertExample(t, plan.Buildkite, "- {"+buildkiteLock+"}\n- block: go\n- {"+buildkiteLock+"}")
	require.NotContains(t, r.Jobs(""), "--keep-for", "Buildkite does not hold a group while a build is blocked")
}

func TestAJobThatStartsAfterAFailureIsNoted(t *testing.T) {
	t.Parallel()
	for condition, want := range map[string]bool{
		"always()": true, "${{ !cancelled() }}": true, "failure() || inputs.force": true,
		"success()": false, "github.ref == 'refs/heads/main'": false,
	} {
		r := converted(t, plan.GitHub, "concurrency: bench\njobs:\n  a: {steps: [{run: x}]}\n  b:\n    needs: a\n    steps: [{run: x}]\n    if: "+condition)
		require.Equal(t, want, strings.Contains(strings.Join(noteTexts(r), "\n"), "job b also starts if"), condition)
	}
}
