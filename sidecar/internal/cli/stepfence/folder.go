//go:build linux

package stepfence

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

const (
	// ParentsVariable asks `forgeyard acquire` for the fence, and has Job.Parents between spaces. It is no flag, so that
	// the Action also works with an older command.
	ParentsVariable = cli.OwnPrefix + "STEP_PARENTS"
	// folderVariable names the Folder for the later steps.
	folderVariable = cli.OwnPrefix + "STEP_FOLDER"
	hookVariable   = "BASH_ENV"

	folderPrefix = "forgeyard-steps-"
	jobFile      = "job.json"
	hookFile     = "join.bash"
	socketFile   = "socket"

	// outsideParent is the parent of a process that has entered a container, as by `docker exec`.
	outsideParent = 0
)

// Job is what tells the steps of one job from other processes.
type Job struct {
	Lineage string `json:"lineage"`
	// Parents are the processes that start its steps.
	Parents []int `json:"parents"`
	// Namespaces are those in which they do so, as describeNamespaces names them.
	Namespaces string `json:"namespaces"`
}

// ReadJob describes the job of the Action that has started this process. It has no Parents for any other caller.
func ReadJob(p cli.Process, lineage string) (Job, error) {
	job := Job{Lineage: lineage, Namespaces: describeNamespaces()}
	for word := range strings.FieldsSeq(p.Env(ParentsVariable, "")) {
		pid, err := strconv.Atoi(word)
		if err != nil {
			return Job{}, fmt.Errorf("%s %q: must be the id of a process. Only the GitHub Action sets this variable", ParentsVariable, word)
		}
		job.Parents = append(job.Parents, pid)
	}
	return job, nil
}

// describeNamespaces names the network of this process, and the namespace in which the id of its parent counts.
func describeNamespaces() string {
	return readNamespace("self", "net") + " " + readNamespace("self", "pid")
}

// readNamespace returns "" for a process that has ended, or that this one may not inspect.
func readNamespace(process, kind string) string {
	name, _ := os.Readlink("/proc/" + process + "/ns/" + kind)
	return name
}

// hasStartedThisProcess is false below a run or another step. The namespaces also tell an orphan of a run that the
// runner has adopted, and the first process of another container.
func (j Job) hasStartedThisProcess() bool {
	return slices.Contains(j.Parents, os.Getppid()) && j.Namespaces == describeNamespaces()
}

// Folder has the links, the Job and the socket of the Server.
type Folder string

// FindFolder returns that of an earlier use of the Action with this lineage, or "". A workflow that a step starts, as
// with act, inherits the variable and has another lineage. A folder that has been removed still counts.
func FindFolder(p cli.Process, lineage string) Folder {
	f := Folder(p.Env(folderVariable, ""))
	if job, err := f.readJob(); err == nil && job.Lineage != lineage {
		return ""
	}
	return f
}

// MakeFolder prefers the runner's temporary folder, because some jobs empty /tmp.
func MakeFolder(p cli.Process, job Job) (Folder, error) {
	dir, err := os.MkdirTemp(p.Env("RUNNER_TEMP", ""), folderPrefix)
	if err != nil {
		return "", fmt.Errorf("make a folder for the links to bash and sh: %w", err)
	}
	f := Folder(dir)
	if err := f.fill(job); err != nil {
		f.Remove()
		return "", fmt.Errorf("make the links to bash and sh: %w", err)
	}
	return f, nil
}

func (f Folder) fill(job Job) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	for _, name := range listShells() {
		if _, err := exec.LookPath(name); err != nil { // a runner that finds a bash prefers it
			continue
		}
		if err := os.Symlink(self, f.join(name)); err != nil {
			return err
		}
	}
	text, _ := json.Marshal(job) // it has only plain values
	return errors.Join(os.WriteFile(f.join(jobFile), text, 0o600), os.WriteFile(f.join(hookFile), formatHook(self, job), 0o600))
}

// hookFormat does nothing in a bash that is no child of the runner. A container action may lack the program.
const hookFormat = `case $PPID in %[1]s)
    if [ -x %[2]s ]; then
        forgeyard_step=()
        while IFS= read -r -d '' forgeyard_word; do forgeyard_step+=("$forgeyard_word"); done </proc/$$/cmdline
        exec %[2]s %[3]s "$BASH" "${forgeyard_step[@]}"
    fi
esac
`

func formatHook(program string, job Job) []byte {
	var parents []string
	for _, pid := range job.Parents {
		parents = append(parents, strconv.Itoa(pid))
	}
	return fmt.Appendf(nil, hookFormat, strings.Join(parents, "|"), show.QuoteForShell(program), hookCommand)
}

// ListVariables returns what the later steps need beside the folder on their PATH.
func (f Folder) ListVariables(p cli.Process) map[string]string {
	variables := map[string]string{folderVariable: string(f)}
	if p.Env(hookVariable, "") == "" {
		variables[hookVariable] = f.join(hookFile)
	}
	return variables
}

// Remove gives later steps the real shells. A runner cannot take a folder off the PATH.
func (f Folder) Remove() { _ = os.RemoveAll(string(f)) } // the runner empties its folder too

func (f Folder) join(name string) string { return filepath.Join(string(f), name) }

func (f Folder) readJob() (job Job, _ error) {
	if f == "" {
		return job, os.ErrNotExist
	}
	text, err := os.ReadFile(f.join(jobFile))
	if err != nil {
		return job, err
	}
	err = json.Unmarshal(text, &job)
	return job, err
}

func isFolder(dir string) bool { return strings.HasPrefix(filepath.Base(dir), folderPrefix) }
