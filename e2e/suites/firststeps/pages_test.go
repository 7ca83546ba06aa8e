package firststeps_test

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/exectest"
)

// readReadme returns the part that installs and runs Forgeyard, and the part from its uses on.
func readReadme(t *testing.T) (start, uses string) {
	t.Helper()
	page, err := os.ReadFile("../../../README.md")
	require.NoError(t, err)
	require.LessOrEqual(t, len(page), 7000, "details belong in the manual")
	start, uses, found := strings.Cut(string(page), "\n## Three uses\n")
	require.True(t, found)
	return start, uses
}

func TestTheReadmeRunsAsPrinted(t *testing.T) {
	t.Parallel()
	start, _ := readReadme(t)
	require.LessOrEqual(t, strings.Count(start, "\n"), 40, "the commands stay on the first screen")
	sh := newNewcomer(t).openShell()
	sh.pastePage(start, 3)
	require.NoDirExists(t, filepath.Join(sh.checkout, ".run"), "the stack was stopped")
}

func TestTheUsesOfTheReadmeRunAsPrinted(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	start, uses := readReadme(t)
	sh := newNewcomer(t).openShell()
	sh.pastePage(pastedBlock.FindString(start), 1)

	// The script has the real address of the service, which accepts only writes with a fencing token.
	text, err := os.ReadFile(filepath.Join(sh.checkout, ".run", "providers.json"))
	require.NoError(t, err)
	var providers struct{ Plans string }
	require.NoError(t, json.Unmarshal(text, &providers))
	script := "#!/bin/sh\ncurl -sS -w 'deployed: %{http_code}\\n' -X PUT -d v42 http://" + providers.Plans + "/plans/prod\n"
	require.NoError(t, os.WriteFile(filepath.Join(sh.checkout, "deploy.sh"), []byte(script), 0o700))

	sh.pastePage(uses, 2)
	require.Contains(t, sh.readScreen(), "deployed: 204\n")
	require.Contains(t, sh.readScreen(), "\nshop\n", "the board lists the app")
}

func TestTheTutorialRunsAsPrinted(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/tutorial.md")
	require.NoError(t, err)
	sh := newNewcomer(t).openShell()

	const example = "./docs/examples/plans"
	require.Contains(t, string(page), "\ngo build -o bin/ "+example+"\n")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", sh.checkout+"/bin/", example)
	build.Dir = "../../.."
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)

	// Port 8080 may be in use on this machine.
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, listener.Close())
	sh.pastePage(strings.ReplaceAll(string(page), "127.0.0.1:8080", listener.Addr().String()), 10)
	require.Equal(t, 3, strings.Count(sh.readScreen(), `PUT "/prod"`), "the service gets v41, v43 and v45, and not v42")
}

// prelude makes a folder with built programs act as a checkout. The real Makefile runs, with a
// go command that does nothing. The targets that have tests of their own only need to exist.
const prelude = `
go() { :; }
make() {
	case $1 in test | demo) set -- --dry-run "$@" ;; esac
	command make --file "$MAKEFILE" GO=true "$@"
}
checkout=$PWD
trap 'kill $(jobs -p); wait; cd "$checkout"; [ ! -d .run ] || make down' EXIT
`

// shell is one bash that keeps its variables and jobs from block to block.
type shell struct {
	t        *testing.T
	process  *cluster.Process
	keyboard *os.File
	checkout string
}

func (n *newcomer) openShell() *shell {
	t := n.t
	t.Helper()
	bin, err := programs()
	require.NoError(t, err)
	makefile, err := filepath.Abs("../../../Makefile")
	require.NoError(t, err)
	s := &shell{t: t, checkout: shortdir.New(t)} // sockets are made below it
	require.NoError(t, os.Mkdir(s.checkout+"/bin", 0o700))
	for _, name := range []string{"forgeyard", "forgeyard-authority", "forgeyard-sidecar", "forgeyard-supervisor", "demo"} {
		require.NoError(t, os.Symlink(filepath.Join(bin, name), filepath.Join(s.checkout, "bin", name)))
	}
	input, keyboard, err := os.Pipe()
	require.NoError(t, err)
	defer input.Close()
	s.keyboard = keyboard
	s.process, err = cluster.Start(cluster.Command{
		Name: "screen", Path: "bash", Dir: t.TempDir(),
		Env:     append([]string{"MAKEFILE=" + makefile, "MAKEFLAGS=", "TMPDIR=" + shortdir.New(t)}, n.environ...),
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

// pastePage runs each shell block of a page, of which it has at least the given number.
func (s *shell) pastePage(page string, least int) {
	s.t.Helper()
	blocks := pastedBlock.FindAllStringSubmatch(page, -1)
	require.GreaterOrEqual(s.t, len(blocks), least)
	for _, block := range blocks {
		before := len(s.readScreen())
		_, err := fmt.Fprintf(s.keyboard, "{\n%s} </dev/null; echo \"the block ended with $?\"\n", block[1])
		require.NoError(s.t, err)
		s.waitForLine(before, "...the block ended with ...")
		require.Contains(s.t, s.readScreen()[before:], "the block ended with 0\n", block[1])
		for line := range strings.Lines(block[2]) {
			s.waitForLine(before, strings.TrimSpace(line))
		}
	}
}

var epochInPage = regexp.MustCompile(`\d{15,}`)

// waitForLine waits for a line after an offset of the screen. In the line, "..." stands for any
// text and an epoch for any epoch. Background jobs print in no fixed order, and also into the
// middle of a line, so the match may start anywhere.
func (s *shell) waitForLine(offset int, line string) {
	s.t.Helper()
	pattern := strings.ReplaceAll(regexp.QuoteMeta(line), `\.\.\.`, `.*`)
	want := regexp.MustCompile(epochInPage.ReplaceAllLiteralString(pattern, `\d+`) + "\n")
	late, tick := time.After(waitTimeout), time.NewTicker(20*time.Millisecond)
	defer tick.Stop()
	for !want.MatchString(s.readScreen()[offset:]) {
		select {
		case <-tick.C:
		case <-late:
			require.FailNow(s.t, "the page shows a line that was not printed", "%s\n\n%s", line, s.readScreen())
		}
	}
}

func (s *shell) readScreen() string {
	s.t.Helper()
	text, err := os.ReadFile(s.process.Log)
	require.NoError(s.t, err)
	return string(text)
}
