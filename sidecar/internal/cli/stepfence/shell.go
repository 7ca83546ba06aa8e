//go:build linux

package stepfence

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/process/apparmor"
)

// This file is what runs in place of bash and sh.

// hookCommand is the first argument from BASH_ENV. The path of the shell and all of its arguments follow.
const hookCommand = "join-as-step"

func listShells() []string { return []string{"bash", "sh"} }

// shellCall is the start of a real shell.
type shellCall struct {
	path string
	args []string
	env  []string
}

func (c shellCall) exec() error {
	return fmt.Errorf("start %s: %w", c.path, syscall.Exec(c.path, c.args, c.env))
}

// ExecIfShell does not return if this process was started in place of a shell.
func ExecIfShell(args []string) {
	var err error
	switch {
	case len(args) > 0 && slices.Contains(listShells(), filepath.Base(args[0])):
		err = execLinkedShell(args)
	case len(args) > 3 && args[1] == hookCommand:
		err = execShell(args[2], args[3:])
	case len(args) > 4 && args[1] == enteredCommand:
		err = execAfterNsenter(args[2], shellCall{path: args[3], args: args[4:], env: os.Environ()})
	default:
		return
	}
	fmt.Fprintf(os.Stderr, "forgeyard: this step does not run: %v\n", err)
	os.Exit(cli.ExitRefused)
}

func execLinkedShell(args []string) error {
	name := filepath.Base(args[0])
	path, err := findRealShell(name)
	if err != nil {
		return err
	}
	if args[0] != name { // bash derives $BASH from it
		args[0] = path
	}
	return execShell(path, args)
}

// findRealShell ends with the usual folders, because the caller may have cleared PATH.
func findRealShell(name string) (string, error) {
	for _, dir := range append(filepath.SplitList(os.Getenv("PATH")), "/usr/bin", "/bin") {
		if isFolder(dir) || !filepath.IsAbs(dir) {
			continue
		}
		if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s: %w", name, exec.ErrNotFound)
}

// execShell returns only after a failure.
func execShell(path string, args []string) error {
	apparmor.LeaveProfile() // this program gets the profile by its path
	call := shellCall{path: path, args: args, env: removeHook(os.Environ())}
	folder := Folder(os.Getenv(folderVariable))
	job, err := folder.readJob()
	if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, os.ErrPermission) { // as below sudo -u
		return err
	}
	if !job.hasStartedThisProcess() || willBeConfined(path) {
		return call.exec()
	}
	network, err := folder.askForNetwork()
	if err != nil {
		return err
	}
	call.env = network.SSHFolder.PutOnPath(network.SSHFolder.AddAnsibleVariable(folder.removeFrom(call.env)))
	return fmt.Errorf("join the fenced network of the job: %w", network.join(call))
}

// willBeConfined reports whether the step has asked for the Action's fence.bash. Inside the job's network, that run
// could not use forgeyard-enter.
func willBeConfined(shell string) bool {
	asked := os.Getenv(hookVariable)
	return filepath.Base(shell) == "bash" && asked != "" && asked == os.Getenv(cli.OwnPrefix+"BASH_ENV")
}

// removeHook leaves a BASH_ENV of the user.
func removeHook(env []string) []string {
	return slices.DeleteFunc(env, func(line string) bool {
		path, isHookVariable := strings.CutPrefix(line, hookVariable+"=")
		return isHookVariable && isFolder(filepath.Dir(path))
	})
}

// removeFrom gives the processes of a step the real shells.
func (f Folder) removeFrom(env []string) []string {
	env = cli.Without(env, folderVariable+"=")
	for i, line := range env {
		if path, isPath := strings.CutPrefix(line, "PATH="); isPath {
			env[i] = "PATH=" + strings.Join(slices.DeleteFunc(filepath.SplitList(path), isFolder), ":")
		}
	}
	return env
}
