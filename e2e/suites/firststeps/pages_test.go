package firststeps_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/loopssh"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

func readPage(t *testing.T, name string) string {
	t.Helper()
	page, err := os.ReadFile("../../../" + name)
	require.NoError(t, err)
	return string(page)
}

func TestTheReadmeRunsAsPrinted(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	page := readPage(t, "README.md")
	require.LessOrEqual(t, len(page), 7500, "details belong in the manual")
	start, _, found := strings.Cut(page, "\n## Other uses\n")
	require.True(t, found)
	require.LessOrEqual(t, strings.Count(start, "\n"), 40, "the commands stay on the first screen")

	sh, service := newNewcomer(t).openShell(), startService(t)
	sh.saveDeployScript("#!/bin/sh\ncurl --fail-with-body -X PUT -d v42 " + service.url + "/prod\n")
	sh.pastePage(page, 3)
	require.Len(t, service.puts, 1)
	sh.pasteBlock("forgeyard effects\n", "... all ...\n... succeeded ...")
}

// The pages on a team and on CI run in the suites packages and runners.
func TestTheTutorialRunsAsPrinted(t *testing.T) {
	t.Parallel()
	followTutorial(t, "forgeyard run ")
}

func TestTheTutorialRunsWithTheFlagForReadersWithoutRoot(t *testing.T) {
	t.Parallel()
	followTutorial(t, "forgeyard run --confine ")
}

// followTutorial pastes the tutorial and the pages that continue it, and begins each of their runs with run.
func followTutorial(t *testing.T, run string) {
	if !ownnet.Enter(t) {
		return
	}
	startWebServer(t)
	sh := newNewcomer(t).openShell()
	readWithRun := func(name string) string { return strings.ReplaceAll(readPage(t, name), "forgeyard run ", run) }
	sh.pastePage(readWithRun("docs/tutorial.md"), 9)
	require.Equal(t, 3, strings.Count(sh.readScreen(), "web1 is deployed\n"), "the old job does not deploy again")
	require.NotContains(t, sh.readScreen(), "WARN", "the log of the daemons goes to a file")

	sh.pasteBlock("forgeyard dev &\n", "The dashboard is at ...")
	sh.pastePage(readWithRun("docs/blocked-scopes.md"), 3)
	sh.pastePage(readPage(t, "docs/troubleshooting.md"), 1)
}

func TestTheFirstPages_TeachOneRun(t *testing.T) {
	t.Parallel()
	arguments := defaultpath.CommandLine(defaultpath.FirstRunArguments("acme")...)
	// The README has the flag in its one run without root, and in the sentence that says why. The tutorial has only that sentence.
	for name, mentions := range map[string]int{"README.md": 2, "docs/tutorial.md": 1, "docs/team.md": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			page := readPage(t, name)
			require.Contains(t, page, arguments+"\n", "both init commands print this run")
			require.Equal(t, mentions, strings.Count(page, "--confine"))
		})
	}
}

func TestTheCorePagesStayShort(t *testing.T) {
	t.Parallel()
	size := 0
	for _, name := range []string{"tutorial", "concepts", "team", "ci", "blocked-scopes", "troubleshooting"} {
		page := readPage(t, "docs/"+name+".md")
		require.NotContains(t, page, "FORGEYARD_URL_", "%s: base URLs belong to the page on providers", name)
		size += len(page)
	}
	require.LessOrEqual(t, size, 40_000, "move a topic to a guide, and do not compress it")
}

// webServerSetUp follows loopssh.SetUpScript. It makes that server web1.example.com, with the user deploy. Root
// gets an empty home, because ssh finds its files by /etc/passwd.
const webServerSetUp = `
ip address add 203.0.113.2/32 dev lo
rm -f /etc/hosts
printf '127.0.0.1 localhost\n203.0.113.2 web1.example.com\n' >/etc/hosts
sed -i "s|^root:.*|root:x:0:0::$PWD:/bin/sh|; /^deploy:/d" /etc/passwd
echo "deploy:*:0:0::$PWD:/bin/sh" >>/etc/passwd
sed -i s/127.0.0.1/203.0.113.2/ sshd_config
grep -v ^HostName ssh_config >/etc/ssh/ssh_config
mkdir /run/sshd`

// startWebServer returns when the host of the tutorial accepts ssh. Call it after ownnet.Enter.
func startWebServer(t *testing.T) {
	t.Helper()
	ownnet.CoverFolders(t, "etc")
	dir := t.TempDir()
	setUp := exec.CommandContext(t.Context(), "sh", "-ec", loopssh.SetUpScript+webServerSetUp, "22")
	setUp.Dir = dir
	out, err := setUp.CombinedOutput()
	require.NoError(t, err, "%s", out)

	sshd, err := cluster.Start(cluster.Command{
		Name: "sshd",
		Path: "/usr/sbin/sshd",
		Args: []string{"-D", "-e", "-f", filepath.Join(dir, "sshd_config")},
		Dir:  dir,
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = sshd.Stop() }) // it ends by the signal
	listens := func() bool { return strings.Contains(poll.ReadText(sshd.Log), "Server listening") }
	require.True(t, poll.Until(waitTimeout, 20*time.Millisecond, listens), sshd.Tail())
}
