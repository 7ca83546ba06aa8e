//go:build linux

package run

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// The values of --format.
const (
	shellFormat  = "shell"
	githubFormat = "github"
	dotenvFormat = "dotenv"
	jsonFormat   = "json"
)

// githubFile names the file from which GitHub Actions takes variables for the following steps.
const githubFile = "GITHUB_ENV"

// githubOutputFile names the file from which it takes the outputs of a step.
const githubOutputFile = "GITHUB_OUTPUT"

// exportFlags says how `forgeyard acquire` hands its variables on.
type exportFlags struct {
	format  string
	withKey bool
}

func (f *exportFlags) addFlags(set *pflag.FlagSet) {
	set.Func("format", "`form` of the variables: shell, github, dotenv or json (default shell)", func(text string) error {
		if !slices.Contains([]string{shellFormat, githubFormat, dotenvFormat, jsonFormat}, text) {
			return errors.New("must be shell, github, dotenv or json")
		}
		f.format = text
		return nil
	})
	set.BoolVar(&f.withKey, "with-key", false, "also give the secret hold key and the base URLs, for steps without forgeyard run")
}

// effectiveFormat returns --format, or what -o says.
func (f *exportFlags) effectiveFormat(a *cli.App) string {
	switch {
	case f.format != "":
		return f.format
	case a.Output == cli.TableFormat:
		return shellFormat
	}
	return a.Output
}

func (f *exportFlags) check(a *cli.App) error {
	switch form := f.effectiveFormat(a); {
	case form == githubFormat && a.Env(githubFile, "") == "":
		return errors.New("--format github: needs the variable " + githubFile + ", which GitHub Actions sets")
	case form == dotenvFormat && f.withKey:
		return errors.New("--with-key: cannot be combined with --format dotenv, because users can download that report; use `forgeyard run` in the following jobs")
	case f.format == "" && form != shellFormat && form != jsonFormat:
		return fmt.Errorf("--output %s: must be json here; --format has the other forms", form)
	}
	return nil
}

// needsOutput reports whether writeVariables writes to standard output.
func (f *exportFlags) needsOutput(a *cli.App) bool {
	return f.effectiveFormat(a) != githubFormat || f.withKey
}

// printShellFailure makes `eval "$(forgeyard acquire ...)"` fail with the code of err. The status
// of the command is lost there, and eval of nothing succeeds (POSIX, "eval").
func (f *exportFlags) printShellFailure(a *cli.App, out io.Writer, err error) error {
	if err == nil || f.effectiveFormat(a) != shellFormat {
		return err
	}
	hasOwnID := a.Env(ownership.AcquiredVariable, "") != "" || a.Env(client.JobVariable, "") != ""
	if !hasOwnID { // else a release after the failure would end the lease of the job that was in the way
		fmt.Fprintf(out, "export %s=%s\n", client.JobVariable, show.QuoteForShell(string(f.chooseJob(a))))
	}
	fmt.Fprintf(out, "(exit %d)\n", cli.CodeOf(err))
	return err
}

// variablesToExport returns what the following steps get. It empties what an earlier hold has left. before are
// the leases of earlier steps.
func (f *exportFlags) variablesToExport(v invocation, parts []client.Part, before map[string]string) map[string]string {
	own := v.holdVariables(parts)
	maps.DeleteFunc(own, func(name, value string) bool { return value == "" || isSecretVariable(name) && !f.withKey })
	for i, part := range parts {
		if part.IsShared() { // empty, as under run, so that a script with `set -u` can read it
			own[wrap.VariablePrefix(i)+"EPOCH"] = ""
		}
	}
	for _, line := range v.app.Environ {
		if name, _, _ := strings.Cut(line, "="); own[name] == "" && isOptionalHoldVariable(name) {
			own[name] = ""
		}
	}
	leases := map[string]string{}
	maps.Copy(leases, before)
	for _, p := range parts {
		leases[p.Scope().String()] = p.Lease()
	}
	var words []string
	for _, scope := range slices.Sorted(maps.Keys(leases)) {
		words = append(words, scope+"="+leases[scope])
	}
	own[ownership.AcquiredVariable], own[cli.SocketVariable] = strings.Join(words, " "), v.app.Env(cli.SocketVariable, "")
	maps.Copy(own, wrap.NoProxyVariables(v.app.Environ, own))
	return own
}

// trimVariablePrefix returns the name of a variable without its prefix and the number of its scope.
// It is empty for a variable of others, and for a name that a shell would not take.
func trimVariablePrefix(name string) string {
	rest, ours := strings.CutPrefix(name, cli.OwnPrefix)
	if !ours || strings.Trim(rest, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") != "" {
		return ""
	}
	return strings.TrimLeft(rest, "0123456789_")
}

// isSecretVariable reports whether a variable contains a hold key.
func isSecretVariable(name string) bool {
	return trimVariablePrefix(name) == "HOLD_KEY" || strings.HasPrefix(trimVariablePrefix(name), "URL_")
}

// isOptionalHoldVariable reports whether a variable describes a hold, and may be absent for another one.
func isOptionalHoldVariable(name string) bool {
	part := trimVariablePrefix(name)
	return isSecretVariable(name) || part == "SLOTS" || isLabelVariable(name) || strings.HasPrefix(part, "ADDR_") || part != "" && isExtraScopeVariable(name)
}

func (f *exportFlags) writeVariables(a *cli.App, variables map[string]string, parts []client.Part) error {
	form := f.effectiveFormat(a)
	if form == jsonFormat {
		out := json.NewEncoder(a.Out)
		out.SetIndent("", "  ")
		return out.Encode(variables)
	}
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		switch value := variables[name]; {
		case form == shellFormat:
			fmt.Fprintf(&text, "export %s=%s\n", name, show.QuoteForShell(value))
		case strings.ContainsAny(value, "\r\n"): // the rest would be read as another variable
			return fmt.Errorf("%s %q: must be one line for --format %s", name, value, form)
		default:
			fmt.Fprintf(&text, "%s=%s\n", name, value)
		}
	}
	if form == githubFormat {
		return f.appendToGitHubEnv(a, text.String(), parts)
	}
	_, err := io.WriteString(a.Out, text.String())
	return err
}

// appendToGitHubEnv masks the keys first, because the log of each step lists its variables
// (https://docs.github.com/en/actions/reference/workflows-and-actions/workflow-commands).
func (f *exportFlags) appendToGitHubEnv(a *cli.App, lines string, parts []client.Part) error {
	if f.withKey {
		for _, p := range parts {
			if _, err := fmt.Fprintf(a.Out, "::add-mask::%s\n", p.Key()); err != nil {
				return err
			}
		}
	}
	return appendToGitHubFile(a, githubFile, lines)
}

// writeCauseOutput makes the cause of a refusal an output of the step.
func (f *exportFlags) writeCauseOutput(a *cli.App, cause lease.Reason) {
	if f.effectiveFormat(a) != githubFormat || a.Env(githubOutputFile, "") == "" {
		return
	}
	if err := appendToGitHubFile(a, githubOutputFile, "cause="+url.PathEscape(string(cause))+"\n"); err != nil {
		a.Say("%v", err)
	}
}

func appendToGitHubFile(a *cli.App, variable, lines string) error {
	file, err := os.OpenFile(a.Env(variable, ""), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("%s: %w", variable, err)
	}
	_, err = file.WriteString(lines)
	return errors.Join(err, file.Close())
}

// maxExportTail is how much of a file of variables is searched. The file can be a long log.
const maxExportTail = 256 << 10

// chooseJob returns the job of an acquire that has no variables of an earlier one. If it appends to a file
// that has them, it continues that job: the following steps read both, and keep only the last id.
func (f *exportFlags) chooseJob(a *cli.App) ownership.Job {
	path := "/proc/self/fd/1"
	if f.effectiveFormat(a) == githubFormat {
		path = a.Env(githubFile, "")
	}
	earlier := findExportedJob(readFileTail(path))
	if wrap.CurrentJob(a.Process).Includes(earlier) {
		return earlier
	}
	return wrap.NewJob(a.Process)
}

// findExportedJob returns the last id among the lines of writeVariables, or "".
func findExportedJob(text string) ownership.Job {
	for _, line := range slices.Backward(strings.Split(text, "\n")) {
		id, isJob := strings.CutPrefix(strings.TrimPrefix(line, "export "), client.JobVariable+"=")
		if isJob {
			return ownership.Job(strings.Trim(id, "'"))
		}
	}
	return ""
}

// readFileTail returns "" for anything but a regular file that can be read. It opens no pipe or terminal.
func readFileTail(path string) string {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return ""
	}
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close()
	tail, _ := io.ReadAll(io.NewSectionReader(file, max(info.Size()-maxExportTail, 0), maxExportTail)) // without an id, the job is a new one
	return string(tail)
}
