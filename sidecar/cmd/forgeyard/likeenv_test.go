package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// quickExit spares each process the second that the race detector sleeps at its end.
const quickExit = "GORACE=atexit_sleep_ms=0"

// wrapper returns the words that stand before a command. No two calls of a test have the same n.
type wrapper func(n int) []string

func underEnv(int) []string { return []string{"/usr/bin/env", "--"} }

// eachWrapper runs a test for run, effect, once and a confined run.
func eachWrapper(t *testing.T, test func(*testing.T, wrapper)) {
	self, err := os.Executable()
	require.NoError(t, err)
	for _, name := range []string{"run", "effect", "once", "confine"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, slow())
			start := []string{self, name, "--socket", s.Socket}
			if name == "confine" {
				exectest.NeedNamespaces(t)
				start[1] = "run"
			}
			if name == "effect" {
				start = append([]string{"/usr/bin/env", "FORGEYARD_HOLD_KEY=" + hold(t, s).Key()}, start...)
			}
			test(t, func(n int) []string {
				return slices.Concat(start, map[string][]string{
					"run":     {"--scope", fmt.Sprint(prod, n)},
					"confine": {"--scope", fmt.Sprint(prod, n), "--confine"},
					"effect":  {"--provider", "git", "--operation", "push"},
					"once":    {"--operation", "acme/release.publish", "--subject", "shop", "--key", fmt.Sprint(n)},
				}[name], []string{"--"})
			})
		})
	}
}

// commandLine is a line of a shell in which "$@" is the wrapper. Its result is its standard output
// and its exit code.
//
// docs/internals/rules/jobs.md lists where ours differs from env. Scripts rely on 127 for every command that was not
// started, and on 128+n after a signal. Go's runtime opens /dev/null for a closed standard descriptor, so that no
// connection gets its number. It also replaces ignored and blocked signals before the program can read them.
type commandLine struct {
	name, line string
	shows      string // a part of the result under env
	ours       string // the whole result where ours must differ
}

// documented matches the variables that the manual names.
const documented = `^(no_proxy|NO_PROXY|ANSIBLE_SSH_CONTROL_PATH_DIR|FORGEYARD_(SCOPE|LEASE|EPOCH|HOLD_KEY|SLOTS|FENCE|LINEAGE|JOB_ID|SOCKET|DEADLINE_IN_MS|RESULT|(URL|ADDR)_\w+|EFFECT(_TOKEN|_SCOPE|_EPOCH)?))=`

// withoutSSHFolder removes the entry that the manual names for a confined job.
const withoutSSHFolder = `sed -E 's|^PATH=[^:]*/\.?forgeyard-ssh-[0-9a-f]+:|PATH=|'`

// signalled sends a signal to the wrapper when its command is ready, and waits for the end.
const signalled = `signalled() { s=$1; shift; mkfifo ready.$$; "$@" 3>ready.$$ & read -r _ <ready.$$; kill -$s $!; wait $!; }; `

// trapping is a command that says which signal it got, and fails. It ignores a second one, because a
// signal can arrive twice during the start.
const trapping = ` sh -c 'for s in HUP ALRM ABRT; do trap "trap \"\" $s; echo $s; exit 3" $s; done; echo >&3; while :; do sleep 0.05; done'`

func commandLines() []commandLine {
	const cannotStart, masks = "exit 127", ` grep -E '^Sig(Ign|Blk)' /proc/self/status`
	return []commandLine{
		{name: "a relative path", line: `"$@" ./script a`, shows: "./script a"},
		{name: "a relative entry of PATH", line: `PATH=. "$@" script a`, shows: "./script a"},
		{name: "an empty entry of PATH", line: `PATH=/none: "$@" script a`, shows: "script a"},
		{name: "no PATH", line: `env -u PATH "$@" echo a`, shows: "a\nexit 0"},
		{name: "what cannot start is passed over", line: `PATH=$PWD:$PATH "$@" echo a`, shows: "a\nexit 0"},
		{name: "a script without #!", line: `"$@" ./bare a ''`, shows: "./bare 2"},
		{name: "not found", line: `"$@" no-such-command`, shows: "exit 127"},
		{name: "an empty name", line: `"$@" ''`, shows: "exit 127"},
		{name: "Windows line ends", line: `"$@" ./windows`, shows: "exit 127"},
		{name: "a directory", line: `"$@" ./`, shows: "exit 126", ours: cannotStart},
		{name: "no permission", line: `"$@" ./echo`, shows: "exit 126", ours: cannotStart},
		{name: "arguments", line: `"$@" sh -c 'cat /proc/$$/cmdline' '' "$(printf '\377\n ')" -- --help -c __complete`, shows: "sh\x00-c\x00cat /proc/$$/cmdline\x00\x00\xff\n \x00--\x00"},
		{name: "descriptors", line: `echo in | "$@" sh -c 'cat; ls /proc/$$/fd; echo five >&5' 3</dev/null 5>&1 9>/dev/null`, shows: "\n9\n"},
		{name: "the rest of the input", line: `printf 'a\nb\n' | { "$@" sh -c 'read -r l; echo $l'; cat; }`, shows: "a\nb\n"},
		{name: "closed descriptors", line: `"$@" sh -c 'for n in 0 1 2; do [ -e /proc/$$/fd/$n ] || echo closed >&3; done' 3>&1 <&- >&- 2>&-`, shows: "closed\nclosed\nclosed", ours: "exit 0"},
		{name: "the jobserver of make", line: `W="$*" make -s -j2 2>&1`, shows: "--jobserver-auth"},
		{name: "a child from before", line: `mkfifo log.$$; { cat; echo end; } <log.$$ & exec "$@" echo a >log.$$`, shows: "a\nend\nexit 0"},
		{name: "environment", line: `env 'odd name=1' 'f%%=() { :; }' EMPTY= "BYTES=$(printf '\377')" "$@" env | grep -aEv '` + documented + `' | ` + withoutSSHFolder + ` | sort`, shows: "odd name=1"},
		{name: "limits", line: `ulimit -Sn 200; ulimit -Ss 4000; ulimit -Sc 0; "$@" cat /proc/self/limits`, shows: " 200 "},
		{name: "umask, directory", line: `umask 027; cd link; "$@" sh -c 'umask; pwd; pwd -P'`, shows: "0027\n"},
		// A large step would starve the run on a busy machine. The test itself may run under nice.
		{name: "niceness", line: `before=$(nice); after=$(nice -n 1 "$@" nice); echo "raised by $((after - before))"`, shows: "raised by 1\n"},
		{name: "nohup", line: `nohup "$@"` + masks, shows: "1\nexit 0"},
		{name: "& in a script", line: `"$@"` + masks + ` & wait`, shows: "6\nexit 0"},
		{name: "a blocked signal", line: `env --block-signal=USR1 "$@"` + masks, shows: "200\n"},
		{name: "a blocked TERM", line: `env --block-signal=TERM "$@" sh -c 'kill $$; echo alive'`, shows: "alive", ours: "exit 143"},
		{name: "an ignored PIPE", line: `trap '' PIPE; "$@" sh -c 'kill -PIPE $$; echo alive'`, shows: "alive", ours: "exit 141"},
		{name: "a reader that leaves", line: `exec 3>&1; { "$@" yes; echo $? >&3; } | head -1 >/dev/null`, shows: "141"},
		{name: "HUP", line: signalled + `signalled HUP "$@"` + trapping, shows: "HUP\nexit 3"},
		{name: "ALRM", line: signalled + `signalled ALRM "$@"` + trapping, shows: "ALRM\nexit 3"},
		{name: "ABRT", line: signalled + `ulimit -c 0; signalled ABRT "$@"` + trapping, shows: "ABRT\nexit 3"},
		{name: "death, seen by a shell", line: `"$@" sh -c 'kill -KILL $$'; echo $?`, shows: "137"},
		{name: "death, seen by wait(2)", line: `exec "$@" sh -c 'kill $$'`, shows: "exit -1", ours: "exit 143"},
	}
}

// commandsDir returns a directory with the files of commandLines.
func commandsDir(t *testing.T) string {
	dir := t.TempDir()
	for name, text := range map[string]string{"script": "#!/bin/sh\necho $0 $*\n", "bare": "echo $0 $#\n", "windows": "#!/bin/sh\r\necho a\r\n"} {
		exectest.Write(t, filepath.Join(dir, name), []byte(text))
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "echo"), nil, 0o644))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "Makefile"), []byte("all:\n\t+$(W) $(MAKE) inner\ninner:\n\techo $(filter -j% --jobserver%,$(subst =, ,$(MAKEFLAGS)))\n"), 0o644))
	require.NoError(t, os.Symlink(".", filepath.Join(dir, "link")))
	return dir
}

func (c commandLine) result(t *testing.T, dir string, words []string) string {
	exectest.SkipIfShort(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", c.line, "sh"}, words...)...)
	var errs strings.Builder
	cmd.Dir = dir
	cmd.Stderr = &errs
	cmd.WaitDelay = patience
	cmd.Env = []string{asProgram + "=1", "PATH=" + os.Getenv("PATH"), "TMPDIR=" + dir, "GOCOVERDIR=" + dir, quickExit}
	out, err := cmd.Output()
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		require.NoError(t, err, c.name)
	}
	if errs.Len() > 0 {
		t.Logf("%s: %s", c.name, errs.String())
	}
	return fmt.Sprintf("%sexit %d", out, cmd.ProcessState.ExitCode())
}

// TestTheWrappersBehaveLikeEnv compares what a command sees, and what its caller gets.
func TestTheWrappersBehaveLikeEnv(t *testing.T) {
	t.Parallel()
	dir, lines := commandsDir(t), commandLines()
	wants := make([]string, len(lines))
	for i, c := range lines {
		wants[i] = c.result(t, dir, underEnv(i))
		require.Contains(t, wants[i], c.shows, c.name)
		require.NotEqual(t, c.ours, wants[i], "%s: this is no difference", c.name)
		if c.ours != "" {
			wants[i] = c.ours
		}
	}
	eachWrapper(t, func(t *testing.T, words wrapper) {
		for i, c := range lines {
			if got := c.result(t, dir, words(i)); got != wants[i] {
				t.Errorf("%s: got %q, want %q", c.name, got, wants[i])
			}
		}
	})
}
