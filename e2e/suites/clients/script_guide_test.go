package clients_test

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const scriptGuide = "../../../docs/guides/scripts.md"

// guideBlock is a block of code in the guide: a file, or commands.
type guideBlock struct {
	text   string
	file   string // from the comment with which the block begins
	prints string // of commands, with ... for any text
}

var (
	blockWithOutput = regexp.MustCompile("(?ms)^```(sh|yaml|sql)\n(.*?)^```\n(?:```text\n(.*?)^```\n)?")
	fileComment     = regexp.MustCompile(`\A(?:#!.*\n)?(?:#|--) (\S+\.\w+)\n`)
)

func readGuide(t *testing.T) (blocks []guideBlock) {
	t.Helper()
	for _, found := range blockWithOutput.FindAllStringSubmatch(poll.ReadText(scriptGuide), -1) {
		block := guideBlock{text: found[2], prints: found[3]}
		if comment := fileComment.FindStringSubmatch(block.text); comment != nil {
			block.file = comment[1]
		}
		require.True(t, block.file != "" || found[1] == "sh", "this block does not name its file:\n%s", block.text)
		blocks = append(blocks, block)
	}
	require.NotEmpty(t, blocks)
	return blocks
}

func (b guideBlock) isConfiguration() bool {
	return b.file == "sidecar.yaml" || b.file == "authority.yaml"
}

// guideConfiguration returns the keys that the guide sets in a file.
func guideConfiguration(t *testing.T, file string) (keys map[string]any) {
	t.Helper()
	for _, block := range readGuide(t) {
		if block.file == file {
			require.NoError(t, yaml.Unmarshal([]byte(block.text), &keys))
		}
	}
	require.NotEmpty(t, keys, "the guide does not print %s", file)
	return keys
}

// installPackages does what the packages do. systemd does not run here, so the stand-in of the suite
// deploy starts the units. $REPOSITORY is the checkout.
const installPackages = `rm -rf /etc/forgeyard /var/lib/forgeyard-*
for user in forgeyard forgeyard-authority; do
	id "$user" || useradd --system --user-group "$user"
done
cp "$(command -v forgeyard-authority)" "$(command -v forgeyard-sidecar)" /usr/bin
install -D -t /usr/lib/systemd/system "$REPOSITORY"/deploy/systemd/*.service
install -D -t /usr/local/bin "$REPOSITORY/e2e/suites/deploy/testdata/systemctl" "$REPOSITORY/e2e/suites/deploy/testdata/await-ready"`

// setUpRunner has the commands of docs/team.md, for an authority and a runner on one machine.
const setUpRunner = `PATH=/usr/local/bin:$PATH
mkdir -p /run/systemd/system
forgeyard-authority init --host localhost
systemctl enable --now forgeyard-authority
forgeyard token create --tenant acme --join-line | sh`

func TestTheScriptGuideWorksAsPrinted(t *testing.T) {
	t.Parallel()
	m := enterMachine(t)
	if m == nil {
		return
	}
	repository, err := filepath.Abs("../../..")
	require.NoError(t, err)
	m.runShell(joinLines("REPOSITORY='"+repository+"'", installPackages))
	m.setenv("PATH=" + os.Getenv("PATH") + ":/usr/sbin")
	t.Cleanup(func() {
		out, err := exec.Command("sh", "-c", "/usr/local/bin/systemctl stop forgeyard-sidecar; /usr/local/bin/systemctl stop forgeyard-authority").CombinedOutput()
		require.NoError(t, err, "%s", out)
	})
	m.runShell(setUpRunner)
	for _, block := range readGuide(t) {
		switch {
		case block.isConfiguration():
			setKeys(t, "/etc/forgeyard/"+block.file, guideConfiguration(t, block.file))
		case block.file == "":
			out := m.runShell(joinLines(`systemctl() { /usr/local/bin/systemctl "$@"; }`, block.text))
			t.Logf("$ %s%s", block.text, out)
			require.Regexp(t, outputPattern(block.prints), out)
		}
	}
	t.Run("200 sessions of psql leave the scope free", func(t *testing.T) { m.forSubtest(t).tryManySessions() })
	t.Run("a timeout around ssh blocks the scope", func(t *testing.T) { m.forSubtest(t).tryTimeoutAroundSSH() })
	t.Run("a cancel leaves the state of OpenTofu whole and unlocked", func(t *testing.T) { m.forSubtest(t).tryCancelledApply() })
	t.Run("a crash of OpenTofu needs force-unlock", func(t *testing.T) { m.forSubtest(t).tryCrashedApply() })
	t.Run("the successor of a replaced helm deploys", func(t *testing.T) { m.forSubtest(t).tryReplacedUpgrade() })
	t.Run("a crash of helm needs a rollback", func(t *testing.T) { m.forSubtest(t).tryCrashedUpgrade() })
}

// outputPattern matches any output that has the printed text.
func outputPattern(printed string) string {
	quoted := regexp.QuoteMeta(strings.TrimSpace(printed))
	return "(?s)" + regexp.MustCompile(`\s*\\\.\\\.\\\.\s*`).ReplaceAllString(quoted, ".*")
}

// setKeys edits a YAML file, and keeps its other top-level keys.
func setKeys(t *testing.T, path string, keys map[string]any) {
	t.Helper()
	var all map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(poll.ReadText(path)), &all))
	maps.Copy(all, keys)
	text, err := yaml.Marshal(all)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, text, 0o600))
}
