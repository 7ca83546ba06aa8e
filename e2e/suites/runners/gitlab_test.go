package runners_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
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
	program := filepath.Join(dir, "gitlab-runner")
	if out, err := exec.Command("go", "build", "-o", program, root+"e2e/internal/gitlabrunner").CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the stand-in for GitLab: %w: %s", err, out)
	}
	return program, nil
})

// startOnGitLab runs the job "deploy" of a pipeline, which can include templates/lease.yml.
func (j *job) startOnGitLab(on executor, pipeline string) *job {
	j.t.Helper()
	program, err := buildGitLabRunner()
	require.NoError(j.t, err)
	j.writeFile("repo/.gitlab-ci.yml", pipeline)
	require.NoError(j.t, os.CopyFS(j.path("repo/templates"), os.DirFS(filepath.Join(j.deployDir, "gitlab/templates"))))
	return j.start(program, on.flags...)
}

// startComponent runs a job that extends the component, and has these keys of its own.
func (j *job) startComponent(on executor, with inputs, own keys) *job {
	j.t.Helper()
	pipeline, err := yaml.Marshal(keys{
		"include": []keys{{"local": "templates/lease.yml", "inputs": with}},
		"deploy":  withKeys(own, keys{"extends": ".lease"}),
	})
	require.NoError(j.t, err)
	return j.startOnGitLab(on, string(pipeline))
}

// beforeRelease returns an after_script that runs a command, and then that of the component.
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
