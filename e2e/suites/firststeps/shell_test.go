package firststeps_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// prelude makes a folder with built programs act as a checkout. The targets of the real Makefile have tests
// of their own, so here they only need to exist.
const prelude = `
make() { command make --file "$MAKEFILE" --dry-run GO=true "$@"; }
trap 'kill $(jobs -p); wait' EXIT
`

// interactiveBash prints nothing but the output of commands.
const interactiveBash = "stty -echo -onlcr; PS1= PS2= HISTFILE= exec bash --norc --noediting -i"

// shell is one bash on a terminal, where background jobs behave as they do for a reader.
type shell struct {
	t        *testing.T
	process  *cluster.Process
	keyboard *os.File
	checkout string
}

func (n *newcomer) openShell() *shell {
	t := n.t
	t.Helper()
	bin := fixture.Programs(t)
	makefile, err := filepath.Abs("../../../Makefile")
	require.NoError(t, err)
	s := &shell{t: t, checkout: shortdir.New(t)} // sockets are made below it
	require.NoError(t, os.Mkdir(s.checkout+"/bin", 0o700))
	for _, name := range []string{"forgeyard", "forgeyard-authority", "forgeyard-sidecar", "forgeyard-supervisor"} {
		require.NoError(t, os.Symlink(filepath.Join(bin, name), filepath.Join(s.checkout, "bin", name)))
	}
	input, keyboard, err := os.Pipe()
	require.NoError(t, err)
	defer input.Close()
	s.keyboard = keyboard
	s.process, err = cluster.Start(cluster.Command{
		Name:    "screen",
		Path:    "script",
		Args:    []string{"--quiet", "--echo=never", "--command", interactiveBash, "/dev/null"},
		Dir:     t.TempDir(),
		Env:     append([]string{"MAKEFILE=" + makefile, "MAKEFLAGS=", "SHELL=/bin/sh", "TMPDIR=" + shortdir.New(t)}, n.environ...),
		Prepare: func(cmd *exec.Cmd) { cmd.Dir, cmd.Stdin = s.checkout, input },
	})
	require.NoError(t, err)
	t.Cleanup(s.close)
	_, err = keyboard.WriteString(prelude)
	require.NoError(t, err)
	return s
}

// close ends the input of the shell, which then stops what a failed page has left running.
func (s *shell) close() {
	s.keyboard.Close()
	select {
	case <-s.process.Gone():
	case <-time.After(waitTimeout):
		_ = s.process.Kill() // it may end meanwhile
		s.t.Errorf("the shell does not end\n%s", s.readScreen())
	}
}

// pastedBlock is a shell block, and the block of its output if one follows directly.
var pastedBlock = regexp.MustCompile("(?ms)^```sh\n(.*?)^```\n(?:```text\n(.*?)^```\n)?")

// pastePage runs each shell block of a page, of which it has at least the given number. It saves a block
// that is the reader's script.
func (s *shell) pastePage(page string, least int) {
	s.t.Helper()
	blocks := pastedBlock.FindAllStringSubmatch(page, -1)
	require.GreaterOrEqual(s.t, len(blocks), least)
	for _, block := range blocks {
		if strings.HasPrefix(block[1], "#!/bin/sh\n# deploy.sh\n") {
			s.saveDeployScript(block[1])
		} else {
			s.pasteBlock(block[1], block[2])
		}
	}
}

func (s *shell) saveDeployScript(text string) {
	s.t.Helper()
	exectest.Write(s.t, filepath.Join(s.checkout, "deploy.sh"), []byte(text))
}

// pasteBlock runs commands that must succeed, and waits for each line of their output.
func (s *shell) pasteBlock(commands, output string) {
	s.t.Helper()
	before := len(s.readScreen())
	_, err := fmt.Fprintf(s.keyboard, "{\n%s}; echo \"the block ended with $?\"\n", commands)
	require.NoError(s.t, err)
	s.waitForLine(before, "...the block ended with ...")
	require.Contains(s.t, s.readScreen()[before:], "the block ended with 0\n", commands)
	for line := range strings.Lines(output) {
		s.waitForLine(before, strings.TrimSpace(line))
	}
}

var epochInPage = regexp.MustCompile(`\d{15,}|\d{6,}\.\d+`)

// waitForLine waits for a line after an offset of the screen. In the line, "..." stands for any
// text and an epoch for any epoch. Background jobs print in no fixed order, and also into the
// middle of a line, so the match may start anywhere.
func (s *shell) waitForLine(offset int, line string) {
	s.t.Helper()
	pattern := strings.ReplaceAll(regexp.QuoteMeta(line), `\.\.\.`, `.*`)
	want := regexp.MustCompile(epochInPage.ReplaceAllLiteralString(pattern, `[\d.]+`) + "\n")
	isPrinted := poll.Until(waitTimeout, 20*time.Millisecond, func() bool { return want.MatchString(s.readScreen()[offset:]) })
	require.True(s.t, isPrinted, "the page shows a line that was not printed: %s\n\n%s", line, s.readScreen())
}

// readScreen leaves out the carriage returns with which ssh ends its lines.
func (s *shell) readScreen() string {
	return strings.ReplaceAll(poll.ReadText(s.process.Log), "\r\n", "\n")
}
