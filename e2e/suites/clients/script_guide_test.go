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
	"github.com/forgeyard/concurrency/e2e/internal/unit"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const (
	scriptGuide    = "../../../docs/guides/scripts.md"
	scriptExamples = "../../../docs/examples/scripts"
)

// guideBlock is a block of commands in the guide.
type guideBlock struct {
	text   string
	prints string // with ... for any text
}

var blockWithOutput = regexp.MustCompile("(?ms)^```sh\n(.*?)^```\n(?:```text\n(.*?)^```\n)?")

func readGuide(t *testing.T) (blocks []guideBlock) {
	t.Helper()
	for _, found := range blockWithOutput.FindAllStringSubmatch(poll.ReadText(scriptGuide), -1) {
		blocks = append(blocks, guideBlock{text: found[1], prints: found[2]})
	}
	require.NotEmpty(t, blocks)
	return blocks
}

// guideConfiguration returns the keys that the guide sets in a file.
func guideConfiguration(t *testing.T, file string) (keys map[string]any) {
	t.Helper()
	require.NoError(t, yaml.Unmarshal([]byte(poll.ReadText(filepath.Join(scriptExamples, file))), &keys))
	require.NotEmpty(t, keys, "the examples have no %s", file)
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

// toolResults is what the tools of the guide print when they have deployed.
var toolResults = []string{
	"v41 is live",
	"web2.example.com ... ok=2 ... changed=2 ... unreachable=0 ... failed=0",
	"deployment.apps/worker image updated",
	"STATUS: deployed",
	"Apply complete! Resources: 2 added, 0 changed, 0 destroyed.",
	"ALTER TABLE",
}

func TestTheScriptGuideWorksAsPrinted(t *testing.T) {
	t.Parallel()
	m := enterMachine(t)
	if m == nil {
		return
	}
	repository, err := filepath.Abs("../../..")
	require.NoError(t, err)
	m.runShell(joinLines("REPOSITORY='"+repository+"'", installPackages))
	for _, name := range []string{unit.Authority, unit.Sidecar} {
		exectest.Write(t, "/usr/local/bin/as-"+name, []byte(unit.FormatScript(t, name)))
	}
	m.setenv("PATH=" + os.Getenv("PATH") + ":/usr/sbin")
	t.Cleanup(func() {
		out, err := exec.Command("sh", "-c", "/usr/local/bin/systemctl stop forgeyard-sidecar; /usr/local/bin/systemctl stop forgeyard-authority").CombinedOutput()
		require.NoError(t, err, "%s", out)
	})
	m.runShell(setUpRunner)
	var printed string
	for _, block := range readGuide(t) {
		if strings.Contains(block.text, "systemctl reload") {
			for _, file := range []string{"sidecar.yaml", "authority.yaml"} {
				setKeys(t, "/etc/forgeyard/"+file, guideConfiguration(t, file))
			}
		}
		out := m.runShell(joinLines(`systemctl() { /usr/local/bin/systemctl "$@"; }`, block.text))
		t.Logf("$ %s%s", block.text, out)
		require.Regexp(t, outputPattern(block.prints), out)
		printed += out
	}
	for _, result := range toolResults {
		require.Regexp(t, outputPattern(result), printed)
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
