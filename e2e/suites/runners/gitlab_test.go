package runners_test

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/internal/standin"
)

// This file starts jobs under the stand-in for GitLab, e2e/internal/gitlabrunner.

// The signals that the stand-in takes for orders of GitLab's server, and for a graceful stop.
const (
	cancelJob    = syscall.SIGUSR1
	dropJob      = syscall.SIGUSR2
	gracefulStop = syscall.SIGQUIT
)

// executor is a way in which GitLab's runner starts the scripts of a job.
type executor struct {
	name  string
	flags []string
}

var (
	plainShell = executor{"shell", []string{"-executor=shell"}}
	// packagedShell needs root, and a site whose sidecar runs as jobUser.
	packagedShell = executor{"su", []string{"-executor=shell", "-user=" + jobUser}}
	// legacyShell is packagedShell with the script of older runners.
	legacyShell = executor{"su-legacy-eval", packagedShell.with("-legacy-eval").flags}
	// docker needs root.
	docker = executor{"docker", []string{"-executor=docker"}}
)

// jobUser stands for the user gitlab-runner.
const jobUser = "nobody"

func (e executor) with(flags ...string) executor {
	return executor{e.name, slices.Concat(e.flags, flags)}
}

var buildGitLabRunner = sync.OnceValues(func() (string, error) {
	dir, err := sharedDir()
	if err != nil {
		return "", err
	}
	return standin.BuildGitLabRunner(dir)
})

// oldCopy has the hidden job of 0.9, and the pipelines that the manual of 0.9 has printed for it. Users have copies of
// that file, which no upgrade replaces. So never edit these files.
const oldCopy = "testdata/gitlab-0.9/"

func readOldCopy(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(oldCopy + name)
	require.NoError(t, err)
	return string(text)
}

// writePipeline writes a pipeline, and the files that it can include: templates/job.yml and templates/lease.yml.
func (j *job) writePipeline(pipeline string) {
	j.t.Helper()
	j.writeFile("repo/.gitlab-ci.yml", pipeline)
	require.NoError(j.t, os.CopyFS(j.path("repo/templates"), os.DirFS(root+"deploy/gitlab/templates")))
	j.writeFile("repo/templates/lease.yml", readOldCopy(j.t, "lease.yml"))
}

// startOnGitLab runs the job "deploy" of a pipeline.
func (j *job) startOnGitLab(on executor, pipeline string) *job {
	j.t.Helper()
	program, err := buildGitLabRunner()
	require.NoError(j.t, err)
	j.writePipeline(pipeline)
	return j.start(program, on.flags...)
}

// startComponent runs a job of the component, with the keys of formatComponent.
func (j *job) startComponent(on executor, with inputs, own keys) *job {
	j.t.Helper()
	return j.startOnGitLab(on, formatComponent(j.t, with, own))
}

// startHiddenJob runs a job that extends the hidden job of 0.9, and has these keys of its own.
func (j *job) startHiddenJob(on executor, with inputs, own keys) *job {
	j.t.Helper()
	return j.startOnGitLab(on, formatHiddenJob(j.t, with, own))
}

// formatComponent returns a pipeline whose job "deploy" is that of the component. The key script of own is a command
// or a list of them, and becomes the input. The other keys are the job's own.
func formatComponent(t *testing.T, with inputs, own keys) string {
	t.Helper()
	all := keys{"name": "deploy", "script": own["script"]}
	if command, isOne := own["script"].(string); isOne {
		all["script"] = []string{command}
	}
	for name, value := range with {
		all[name] = value
	}
	if shared, isSet := with["shared"]; isSet {
		all["shared"] = shared == "true"
	}
	deploy := maps.Clone(own)
	delete(deploy, "script")
	return formatPipeline(t, "templates/job.yml", all, deploy)
}

func formatHiddenJob(t *testing.T, with inputs, own keys) string {
	t.Helper()
	return formatPipeline(t, "templates/lease.yml", with, withKeys(own, keys{"extends": ".lease"}))
}

func formatPipeline(t *testing.T, file string, with any, deploy keys) string {
	t.Helper()
	pipeline, err := yaml.Marshal(keys{"include": []keys{{"local": file, "inputs": with}}, "deploy": deploy})
	require.NoError(t, err)
	return string(pipeline)
}

// beforeRelease returns an after_script that runs a command, and then that of the hidden job.
func beforeRelease(command string) []any {
	reference := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!reference", Content: []*yaml.Node{
		{Kind: yaml.ScalarNode, Value: ".lease"},
		{Kind: yaml.ScalarNode, Value: "after_script"},
	}}
	return []any{command, reference}
}

// awaitStatus waits for the end of a job on GitLab, and returns success, failed, canceled or aborted.
func (j *job) awaitStatus() string {
	j.t.Helper()
	const prefix = "gitlab-runner: the job has ended: "
	j.awaitLog(prefix)
	return regexp.MustCompile(prefix + `(\w+)`).FindStringSubmatch(j.readLog())[1]
}
