package cli

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/text/usertext"
	"github.com/forgeyard/concurrency/sidecar/client/operator"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// Process is what a command knows of the process it runs in.
type Process struct {
	Environ  []string
	In       io.Reader
	Out, Err io.Writer
}

// Env returns the value of a variable, or otherwise if it is unset or empty.
func (p Process) Env(name, otherwise string) string {
	for _, line := range p.Environ {
		if value, ok := strings.CutPrefix(line, name+"="); ok && value != "" {
			return value
		}
	}
	return otherwise
}

// LockOnlyVariable stands for --lock-only in each run of a job.
const LockOnlyVariable = OwnPrefix + "LOCK_ONLY"

// AsksForLockOnly reads LockOnlyVariable.
func (p Process) AsksForLockOnly() (bool, error) {
	text := p.Env(LockOnlyVariable, "false")
	isSet, err := strconv.ParseBool(usertext.Word(text))
	if err != nil {
		return false, fmt.Errorf("%s %q: must be true or false", LockOnlyVariable, text)
	}
	return isSet, nil
}

// OwnPrefix begins every variable that a run gives to its command. Those of the
// second scope begin FORGEYARD_2_, and so on: no provider's name can look like it.
const OwnPrefix = "FORGEYARD_"

// SocketVariable names the sidecar of this machine, also for the commands that one of
// ours runs.
const SocketVariable = defaultpath.SocketVariable

// App is what all commands share.
type App struct {
	Process
	Config, Socket, Output string
	Site                   string // --site

	flags      *pflag.FlagSet // of the command that runs
	chosen     *operator.Site // by --site, or nil
	noRedirect bool           // the command is not retried at another site
	outage     outagePolicy

	unfound *defaultpath.Paths // where a sidecar may still appear; nil if one is named or was found
}

// Say tells users what happens to their command, in one line.
func (a *App) Say(format string, args ...any) {
	fmt.Fprintln(a.Err, "forgeyard:", show.ShortenEpochs(safetext.Visible(fmt.Sprintf(format, args...))))
}

// IsTerminal reports whether a stream is a device other than the null device, which is as much as every
// system tells.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	null, _ := os.Stat(os.DevNull)
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && !os.SameFile(info, null)
}

// Prepare is what every command begins with.
func (a *App) Prepare(c *cobra.Command, args []string) error {
	a.flags = c.Flags()
	if err := a.normalizeArguments(c, args); err != nil {
		return err
	}
	if !c.Flags().Changed("socket") {
		// --config can name a team, and then no dev sidecar is found. The first value of a variable counts.
		environ := append([]string{defaultpath.ConfigVariable + "=" + a.Config}, a.Environ...)
		a.findSocket(defaultpath.Of(environ))
	}
	a.outage = outagePolicyOf(c, args)
	if err := a.applySiteFlag(c); err != nil {
		return &ExitError{Code: ExitUsage, Text: fmt.Sprintf("--site %q: %v", a.Site, err)}
	}
	if err := a.exportSocketToEnv(); err != nil {
		return &ExitError{Code: ExitUsage, Text: err.Error()}
	}
	return checkFormat(a.Output)
}

// exportSocketToEnv passes the sidecar on to child processes. The path is absolute, because they
// may run in another directory.
func (a *App) exportSocketToEnv() error {
	socket, err := filepath.Abs(a.Socket)
	if err != nil {
		return fmt.Errorf("--socket %q: must be an absolute path here: %w", a.Socket, err)
	}
	a.Environ = append(Without(a.Environ, SocketVariable+"="), SocketVariable+"="+socket)
	return nil
}

// With returns env with these variables. It removes their former lines, because most programs take the first of two.
func With(env []string, variables map[string]string) []string {
	out := slices.DeleteFunc(slices.Clone(env), func(line string) bool {
		name, _, _ := strings.Cut(line, "=")
		_, isReplaced := variables[name]
		return isReplaced
	})
	for name, value := range variables {
		out = append(out, name+"="+value)
	}
	return out
}

// Without returns env without the lines that begin with prefix.
func Without(env []string, prefix string) []string {
	var out []string
	for _, line := range env {
		if !strings.HasPrefix(line, prefix) {
			out = append(out, line)
		}
	}
	return out
}
