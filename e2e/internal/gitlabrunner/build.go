package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"strings"
	"time"
)

// afterScriptTimeout is the default of RUNNER_AFTER_SCRIPT_TIMEOUT.
const afterScriptTimeout = 5 * time.Minute

// shellExited is printed when the outer shell of a stage has exited. Other processes of the stage may still run.
const shellExited = "the shell has exited"

// errCancelled ends the script, but not the job.
var errCancelled = errors.New("the job was cancelled")

// executor runs the script of one stage to its end. It stops the script when ctx ends.
type executor interface {
	runStage(ctx context.Context, script string, variables []string) error
	// cleanUp removes what the stages of the job have shared.
	cleanUp()
}

// build is a job on this runner.
type build struct {
	job
	executor   executor
	gap        time.Duration
	legacyEval bool
}

func newBuild(j job, o options) (*build, error) {
	dir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	variables := map[string]string{
		"CI":                "true",
		"GITLAB_CI":         "true",
		"CI_PROJECT_ID":     "8",
		"CI_PROJECT_PATH":   "acme/shop",
		"CI_JOB_NAME":       "deploy",
		"CI_PROJECT_DIR":    dir,
		"CI_PIPELINE_ID":    o.jobID,
		"CI_JOB_ID":         o.jobID,
		"CI_JOB_URL":        "https://gitlab.example.com/acme/shop/-/jobs/" + o.jobID,
		"CI_JOB_STARTED_AT": time.Now().UTC().Format(time.RFC3339),
		"CI_JOB_TIMEOUT":    fmt.Sprint(int(o.timeout.Seconds())),
		"CI_JOB_STATUS":     "running",
		"PATH":              os.Getenv("PATH"), // a login shell forgets where the programs of the test are
	}
	b := &build{job: j, gap: o.gap, legacyEval: o.legacyEval}
	switch o.executor {
	case "shell":
		b.executor = shellExecutor{user: o.user, shell: o.shell}
		variables["CI_SHARED_ENVIRONMENT"] = "true"
	case "docker":
		b.executor = dockerExecutor{user: o.user, volume: o.volume}
		variables["CI_DISPOSABLE_ENVIRONMENT"] = "true"
	case "kubernetes":
		b.executor = &kubernetesExecutor{dir: dir, grace: o.podGrace}
		variables["CI_DISPOSABLE_ENVIRONMENT"] = "true"
	default:
		return nil, fmt.Errorf("unknown executor %q", o.executor)
	}

	maps.Copy(variables, j.variables)
	lookUp := func(name string) string {
		if name == "$" {
			return name
		}
		return variables[name]
	}
	b.variables = map[string]string{}
	for name, value := range variables {
		b.variables[name] = os.Expand(value, lookUp)
	}
	return b, nil
}

// run returns the status of the job. A cancel ends only scriptCtx.
func (b *build) run(jobCtx, scriptCtx context.Context) (status string) {
	err := b.runStage(scriptCtx, b.script)
	switch {
	case jobCtx.Err() != nil:
		return "aborted"
	case scriptCtx.Err() != nil:
		status = "canceled"
	case err != nil:
		log.Printf("the script has failed: %v", err)
		status = "failed"
	default:
		status = "success"
	}

	if len(b.afterScript) == 0 || awaitClosed(jobCtx.Done(), b.gap) {
		return status
	}
	log.Print("after_script starts")
	b.variables["CI_JOB_STATUS"] = status
	ctx, cancel := context.WithTimeout(jobCtx, afterScriptTimeout)
	defer cancel()
	if err := b.runStage(ctx, b.afterScript); err != nil {
		log.Printf("after_script has failed: %v", err) // that does not fail the job
	}
	return status
}

func (b *build) runStage(ctx context.Context, commands []string) error {
	var variables []string
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(b.variables)) {
		variables = append(variables, name+"="+b.variables[name])
		lines = append(lines, "export "+name+"="+quoteWord(b.variables[name]))
	}
	for _, command := range commands {
		command = strings.TrimSpace(command)
		lines = append(lines, formatEcho(command), command)
		if b.variables["FF_ENABLE_BASH_EXIT_CODE_CHECK"] == "true" {
			lines = append(lines, `_runner_code=$?; [ $_runner_code = 0 ] || exit $_runner_code`)
		}
	}
	return b.executor.runStage(ctx, b.wrapCommands(strings.Join(lines, "\n")), variables)
}

// formatEcho returns the line that prints a command. A script whose log has no reader dies there.
func formatEcho(command string) string {
	text, _, hasSeveralLines := strings.Cut(command, "\n")
	if hasSeveralLines {
		text += " # collapsed multi-line command"
	}
	return "echo " + quoteWord("$ "+text)
}

// wrapCommands returns the script of the outer shell, which runs the commands in a subshell.
func (b *build) wrapCommands(commands string) string {
	const trap = "trap 'exit 1' TERM"
	subshell := fmt.Sprintf("(%s; eval %s) </dev/null", trap, quoteWord(commands))
	if b.legacyEval {
		subshell = ": | eval " + quoteWord(commands)
	}
	const setOptions = "if set -o | grep -q pipefail; then set -o pipefail; fi; set -e"
	return strings.Join([]string{trap, setOptions, subshell, "exit $?", ""}, "\n")
}

func quoteWord(text string) string {
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
