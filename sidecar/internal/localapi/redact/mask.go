package redact

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/sidecar/internal/process/apparmor"
)

// JobLogVariable switches all commands for the runner of a CI job off with the value "plain".
const JobLogVariable = "FORGEYARD_JOB_LOG"

// Process is a process that may print hold keys, or start one that does.
type Process struct {
	Environ  []string
	Out, Err io.Writer

	runner string // replaces the name of the runner's process in tests
}

func (p Process) env(name string) string {
	for _, line := range p.Environ {
		if value, ok := strings.CutPrefix(line, name+"="); ok {
			return value
		}
	}
	return ""
}

func (p Process) isGitHubJob() bool { return p.env("GITHUB_ACTIONS") == "true" }

func (p Process) isAzureJob() bool { return strings.EqualFold(p.env("TF_BUILD"), "true") }

// Mask makes the CI system hide a hold key in the rest of the job's log, where it can. The command for
// that contains the key, so it goes to no file and no `tee`. On Azure it does not go to standard error
// either: a step can be set to fail if that is not empty. A failure is reported on standard error.
func (p Process) Mask(key string) {
	// A command counts only at the start of a line, and the line before may be unfinished.
	switch {
	case key == "" || p.env(JobLogVariable) == "plain":
	case p.isGitHubJob() && p.isReadByGitHubRunner(p.Err):
		fmt.Fprintf(p.Err, "\n::add-mask::%s\n", key)
	case p.isAzureJob() && p.isReadByAzureTask(p.Out):
		fmt.Fprintf(p.Out, "\n##vso[task.setsecret]%s\n", key)
	case p.env("BUILDKITE_AGENT_JOB_API_SOCKET") != "":
		if err := p.addToBuildkiteRedactor(key); err != nil {
			fmt.Fprintf(p.Err, "forgeyard: the hold key is not masked in the log of this job: `buildkite-agent redactor add`: %v\n", err)
		}
	}
}

// redactorTimeout is how long the agent of Buildkite may take.
const redactorTimeout = 5 * time.Second

// addToBuildkiteRedactor does nothing where the agent is not installed, as in most containers.
func (p Process) addToBuildkiteRedactor(key string) error {
	agent, err := exec.LookPath("buildkite-agent")
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), redactorTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, agent, "redactor", "add")
	cmd.Env = p.Environ
	cmd.Stdin = strings.NewReader(key)
	cmd.WaitDelay = time.Second
	apparmor.CallUnconfined(func() { err = cmd.Run() })
	return err
}
