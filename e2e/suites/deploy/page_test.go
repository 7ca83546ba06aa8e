package deploy_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/unit"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// The pages on deployment, backup, upgrade and certificates are run as printed: each shell block,
// in order, as root of a machine that exists for this test only. systemd does not run there,
// so testdata/systemctl starts the ExecStart of the unit with its user and groups, and waits for READY=1.
func TestEveryCommandOfTheDeploymentPageWorks(t *testing.T) {
	t.Parallel()
	exectest.NeedRoot(t, "as the deployment page does")
	repository, err := filepath.Abs("../../..")
	require.NoError(t, err)
	for store, other := range map[string]string{"With Postgres": "With the embedded store", "With the embedded store": "With Postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			steps := readSteps(t, repository, other)
			dir := t.TempDir()
			for i, step := range steps {
				step = strings.ReplaceAll(step, "authority.example.com", "machine-1") // its name, see testdata/root
				require.NoError(t, os.WriteFile(fmt.Sprintf("%s/step-%02d", dir, i+1), []byte(step), 0o600))
			}
			for _, name := range []string{unit.Authority, unit.Sidecar} {
				exectest.Write(t, dir+"/as-"+name, []byte(unit.FormatScript(t, name)))
			}
			cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "--pid", "--net", "--uts", "--fork", "--kill-child",
				"testdata/root", repository, dir)
			out, err := cmd.CombinedOutput()
			t.Logf("%s", out)
			require.NoError(t, err)
			printed := afterSteps(string(out))
			fixture.RequireTimedBlock(t, printed)
			sent := regexp.MustCompile(`(?m)^with token (\d+): 204$`).FindStringSubmatch(printed)
			require.NotNil(t, sent)
			for _, want := range []string{`PUT "/prod" with token ` + sent[1], "Node machine-1 has joined", "runner-2 has joined", "backups are private"} {
				require.Contains(t, printed, want)
			}
		})
	}
}

// readSteps returns the shell blocks of the pages. A reader begins each page in the checkout. The suite
// packages runs all of the team's page, on several machines.
func readSteps(t *testing.T, repository, except string) []string {
	t.Helper()
	readBlocks := func(name string) []string {
		page, err := os.ReadFile(filepath.Join(repository, name))
		require.NoError(t, err)
		found := shellBlocks(string(page), except)
		require.GreaterOrEqual(t, len(found), 2, name)
		return found
	}
	options := readBlocks("docs/operate/deploy.md")
	if except == "With Postgres" {
		options = slices.Insert(options, 0, readBlocks("docs/team.md")[0])
	}
	authority, printsLine := strings.CutSuffix(options[0], " --join-line\n")
	require.True(t, printsLine, options[0])
	steps := []string{"make install\n", authority + " --join-line >/run/join-line\n", ". /run/join-line\nforgeyard --config kim.yaml status\n"}
	steps = append(steps, "forgeyard-authority check-config --scope acme/environment:prod\n")
	steps = append(steps, options[1:]...)
	for _, name := range []string{"docs/operate/backup.md", "docs/operate/upgrade.md", "docs/operate/nodes.md"} {
		steps = append(steps, "cd "+repository+"\n")
		steps = append(steps, readBlocks(name)...)
	}
	return steps
}

var (
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
	fenced  = regexp.MustCompile("(?ms)^( *)```sh\n(.*?)^ *```$")
)

// shellBlocks returns the shell blocks of a page without those below the heading except.
func shellBlocks(page, except string) []string {
	var out []string
	for _, block := range fenced.FindAllStringSubmatchIndex(page, -1) {
		above := heading.FindAllStringSubmatch(page[:block[0]], -1)
		if above[len(above)-1][1] == except {
			continue
		}
		indent, text := page[block[2]:block[3]], page[block[4]:block[5]]
		out = append(out, strings.TrimPrefix(strings.ReplaceAll("\n"+text, "\n"+indent, "\n"), "\n"))
	}
	return out
}

// afterSteps returns what the steps have printed, without their own text.
func afterSteps(log string) string {
	return regexp.MustCompile(`(?s)=== /run/steps/.*?\n---\n`).ReplaceAllString(log, "")
}
