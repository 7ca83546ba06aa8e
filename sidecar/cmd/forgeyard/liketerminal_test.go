package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// dialogue is a line of a shell on a terminal, in which "$@" is the wrapper. A step that begins with @
// is the next line with an @ that the terminal shows. Any other step is typed.
type dialogue struct {
	name, line string
	steps      []string
	onlyOurs   bool // env differs: a command that Ctrl-Z stopped would keep every other job waiting
}

const (
	ctrlC, ctrlZ = "\x03", "\x1a"
	resize       = "resize" // a step that changes the size of the window
)

// awaiting is the start of a command that says each INT and WINCH, and continues after the first. It is
// ready when its parent is idle, because that passes on again what arrives during the start.
const awaiting = ` sh -c 'trap "echo @INT; got=1" INT; trap "echo @\$(stty size </dev/tty); got=1" WINCH
	for look in 1 2 3; do while grep -qs "^State:.[RD]" /proc/$PPID/task/*/status; do sleep 0.05; done; done
	echo @ready; until [ "$got" ]; do sleep 0.05; done; `

func dialogues() []dialogue {
	const reads = `read a </dev/tty; echo @$a'`
	once := []string{"@ready", ctrlC, "@INT", "end\n", "@end"}
	return []dialogue{
		{name: "a question beside piped input", line: `echo data | "$@" sh -c 'read a; read b </dev/tty; echo @$a $b'; read c; echo @$c`,
			steps: []string{"yes\n", "@data yes", "next\n", "@next"}},
		{name: "a password", line: `echo @$("$@" sh -c 'exec </dev/tty; stty -echo; echo @asks >&2; read a; stty echo; echo $a' </dev/null)`,
			steps: []string{"@asks", "s3cret\n", "@s3cret"}},
		{name: "inside a run", line: `echo | "$SELF" run --socket "$SOCKET" --scope acme/environment:outer-$$ "$@" sh -c '` + reads, steps: []string{"yes\n", "@yes"}},
		{name: "a pager", line: `d=$(mktemp -d); mkfifo $d/f; "$@" sh -c 'echo page; cat $0' $d/f | { read a; read b </dev/tty; echo @$a $b; echo >$d/f; cat; }; rm -r $d`,
			steps: []string{"q\n", "@page q"}},
		{name: "Ctrl-C", line: `"$@"` + awaiting + reads, steps: once},
		{name: "Ctrl-C without input", line: `"$@"` + awaiting + reads + ` </dev/null`, steps: once},
		{name: "Ctrl-C ends the script", line: `bash -c '"$@" sed s/^/@/; echo @next line' bash "$@"; echo @$?`, steps: []string{"ready\n", "@ready", ctrlC, "@130"}},
		{name: "130 ends no script", line: `bash -c '"$@" sh -c "exit 130"; echo @$?' bash "$@"`, steps: []string{"@130"}},
		{name: "window size", line: `"$@"` + awaiting + `' </dev/null`, steps: []string{"@ready", resize, "@33 99"}},
		{name: "fg", line: `set -m; "$@" sh -c 'echo @started; read a; echo @$a' & read _; fg >/dev/null; echo @$?`,
			steps: []string{"@started", "\n", "yes\n", "@yes", "@0"}},
		{name: "Ctrl-Z without input", line: `set -m; "$@"` + awaiting + `exit 3' </dev/null; echo @$?`, steps: []string{"@ready", ctrlZ, resize, "@33 99", "@3"}, onlyOurs: true},
	}
}

func (d dialogue) play(t *testing.T, socket string, words []string) {
	self, err := os.Executable()
	require.NoError(t, err)
	// The shell stays, because what is written just before a session ends can be lost.
	o := startOnTerminal(t, "env", append([]string{quickExit, "SELF=" + self, "SOCKET=" + socket, "sh", "-c", "trap : INT; " + d.line + "; echo @over; read _", "sh"}, words...)...)
	for _, step := range append(d.steps, "@over") {
		switch {
		case step == resize:
			require.NoError(t, unix.IoctlSetWinsize(int(o.keyboard.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 33, Col: 99}))
		case step[0] == '@':
			line := o.see("@")
			require.Equal(t, step, strings.TrimSpace(line[strings.Index(line, "@"):]))
		default:
			o.types(step)
		}
	}
}

func TestOnATerminalTheWrappersBehaveLikeEnv(t *testing.T) {
	t.Parallel()
	outer := sidecartest.Start(t, slow()).Socket
	for i, d := range dialogues() {
		if !d.onlyOurs {
			t.Run("env/"+d.name, func(t *testing.T) { d.play(t, outer, underEnv(i)) })
		}
	}
	eachWrapper(t, func(t *testing.T, words wrapper) {
		for i, d := range dialogues() {
			t.Run(d.name, func(t *testing.T) { d.play(t, outer, words(i)) })
		}
	})
}
