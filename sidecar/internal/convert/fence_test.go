package convert

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

func TestStep_IsFencedUnlessItRunsInAContainer(t *testing.T) {
	t.Parallel()
	for system, c := range map[plan.System]struct{ template, container string }{
		plan.GitHub:    {"jobs: {a: {concurrency: g, steps: [{run: x}], %}}", "container: node"},
		plan.GitLab:    {"a: {resource_group: g, script: x}\n%", "default: {image: node}"},
		plan.Buildkite: {"- {" + buildkiteLock + ", %}", "plugins: [{docker#v5: {image: node}}]"},
		plan.Azure:     {"stages: [{stage: s, lockBehavior: runLatest, jobs: [{job: j, steps: [{bash: x}], %}]}]", "container: node"},
		plan.Jenkins:   {"pipeline { stages { stage('s') { steps { lock('a') { sh 'x' } } } }; agent { % } }", "docker 'node'"},
	} {
		fenced := convertExample(t, system, strings.Replace(c.template, "%", "", 1))
		assert.Regexp(t, `^(exec )?forgeyard run --confine `, fenced.Steps[0].Command)
		assert.NotContains(t, strings.Join(noteTexts(fenced), "\n"), "only a lock")

		locked := convertExample(t, system, strings.Replace(c.template, "%", c.container, 1))
		assert.NotContains(t, locked.Steps[0].Command, "--confine")
		assert.Contains(t, strings.Join(noteTexts(locked), "\n"), "its line is only a lock")
	}
}

func TestRule_BlocksADeploymentUnlessNewerRunsCancelIt(t *testing.T) {
	t.Parallel()
	const (
		deploy = "a: {environment: prod, steps: [{run: x}], concurrency: "
		tests  = "b: {steps: [{run: x}], concurrency: {group: '${{ github.workflow }}-${{ github.ref }}', cancel-in-progress: true}}"
	)
	for _, c := range []struct {
		system        plan.System
		text          string
		blocks, noted bool
	}{
		{system: plan.GitHub, text: "jobs: {" + deploy + "prod}}", blocks: true},
		{system: plan.GitHub, text: "jobs: {" + deploy + "'deploy-${{ inputs.env }}'}, " + tests + "}", blocks: true},
		{system: plan.GitHub, text: "jobs: {" + deploy + "'${{ inputs.env }}'}, " + tests + "}", noted: true},
		{system: plan.GitHub, text: "jobs: {" + deploy + "{group: prod, cancel-in-progress: true}}}", noted: true},
		{system: plan.GitHub, text: "jobs: {a: {concurrency: prod, steps: [{run: x}]}}"},
		{system: plan.GitLab, text: "a: {resource_group: g, environment: prod, script: x}", blocks: true},
		{system: plan.GitLab, text: "a: {resource_group: g, environment: {name: prod, action: verify}, script: x}"},
		{system: plan.GitLab, text: "a: {resource_group: g, environment: prod, interruptible: true, script: x}", noted: true},
		{system: plan.Azure, text: lockedProd + "stages: [{stage: s, jobs: [" + azureDeploy + "]}]", blocks: true},
	} {
		r := convertExample(t, c.system, c.text)
		blocks := false
		for _, rule := range r.Policy.Rules {
			blocks = blocks || rule.OnUncleanEnd == lease.ReconcileAfter
		}
		assert.Equal(t, c.blocks, blocks, c.text)
		assert.Equal(t, c.noted, strings.Contains(strings.Join(noteTexts(r), "\n"), "free after a crash"), c.text)
	}
}

func TestRule_BlocksAnExclusiveLockOfASystemWithoutEnvironments(t *testing.T) {
	t.Parallel()
	const stages = "stages { stage('s') { steps { sh 'x' } } }"
	for name, c := range map[string]struct {
		system plan.System
		text   string
		blocks bool
	}{
		"a lock":              {plan.Jenkins, "lock('prod') { sh 'x' }", true},
		"one build at a time": {plan.Jenkins, "pipeline { options { disableConcurrentBuilds() }; " + stages + " }", true},
		"a newer build wins":  {plan.Jenkins, "pipeline { options { disableConcurrentBuilds(abortPrevious: true) }; " + stages + " }", false},
		"a group of one":      {plan.Buildkite, "- {command: x, concurrency_group: g, concurrency: 1}", true},
		"a group of two":      {plan.Buildkite, "- {command: x, concurrency_group: g, concurrency: 2}", false},
	} {
		t.Run(name, func(t *testing.T) {
			rules := convertExample(t, c.system, c.text).Policy.Rules
			require.Greater(t, len(rules), 1, "the first rule is for the whole system")
			for _, rule := range rules[1:] {
				require.Equal(t, c.blocks, rule.OnUncleanEnd == lease.ReconcileAfter, rule.Match)
			}
		})
	}
}

func TestOutput_NamesTheProviderAndThePolicy(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"--jobs=false", "--jobs"} {
		out, _, err := run(cli.TableFormat, "gitlab", "--tenant", "acme", flag, write(t, "ci.yml", "a: {resource_group: g, script: x}"))
		require.NoError(t, err)
		require.Regexp(t, `(?s)connect://\*.*policy free.*on_unclean_end: reconcile`, out)
	}
}

func TestFile_IsNamedIfEmptyOrFromMarkdown(t *testing.T) {
	t.Parallel()
	for _, system := range plan.Systems() {
		for _, text := range []string{"", "\n  # nothing\n"} {
			assert.Equal(t, []string{"not converted: the file is empty, or has only comments; check that it is the right file"},
				noteTexts(converted(t, system, text)), system)
		}
		for line, text := range map[string]string{"1": "```yaml\njobs: {}\n```\n", "2": "jobs: {}\n```\n"} {
			_, _, err := run(cli.TableFormat, string(system), "--tenant", "acme", write(t, "file", text))
			assert.Regexp(t, "file(: line |:)"+line+".* Markdown", err, system)
		}
	}
}
