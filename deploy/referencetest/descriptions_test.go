package referencetest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

// example has its comments in the source that writeSource writes.
type example struct {
	Devices []string `config:"devices"`
}

// writeSource returns a module in which this package has only this code.
func writeSource(t *testing.T, code string) (module, dir string) {
	module = t.TempDir()
	dir = filepath.Join(module, "deploy/referencetest")
	require.NoError(t, os.MkdirAll(dir, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "example.go"), []byte("package referencetest\n"+code), 0o600))
	return module, dir
}

func TestAKeyNeedsADescription(t *testing.T) {
	t.Parallel()
	module, _ := writeSource(t, "type example struct{ Devices []string }")
	_, err := readKeys(module, example{})
	require.ErrorContains(t, err, "the key devices has no description")

	module, _ = writeSource(t, "type example struct{\n// Devices are kinds; of boards; one of: a, b; default: all.\nDevices []string\n}")
	file, err := readKeys(module, example{})
	require.NoError(t, err)
	want := keyRow{Path: "devices", Type: "list of `a`, `b`", Default: "all", Meaning: "kinds; of boards"}
	require.Equal(t, []keyRow{want}, buildTables(file)[0].Rows)
}

func TestACodeNeedsADescription(t *testing.T) {
	t.Parallel()
	_, dir := writeSource(t, "// The codes.\nconst (\nCodeNew Code = \"new\"\n)")
	s, err := parseSource(dir)
	require.NoError(t, err)
	_, err = s.selectCodes(func(constant) bool { return true })
	require.ErrorContains(t, err, "CodeNew has no description")
}

func newCommand(use, short string, below ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Run: func(*cobra.Command, []string) {}}
	c.AddCommand(below...)
	return c
}

func TestCommandsAndFlagsNeedADescription(t *testing.T) {
	t.Parallel()
	run := newCommand("run", "")
	run.Flags().Bool("any", false, "")
	_, err := listCommands(newCommand("program", "Do it", run))
	require.ErrorContains(t, err, "program run has no description")
	require.ErrorContains(t, err, "program run --any has no description")
}

func TestACommandWithTwoPathsIsDescribedOnce(t *testing.T) {
	t.Parallel()
	program := newCommand("program", "Do it", newCommand("leases", "List"), newCommand("admin", "Manage", newCommand("leases", "List")))
	commands, err := listCommands(program)
	require.NoError(t, err)
	page := renderTemplate(t, "program", listEntries(commands))
	require.Contains(t, page, "### program leases\n")
	require.NotContains(t, page, "program admin leases")
}

func TestFlagsOfTwoCommandsAreDescribedOnce(t *testing.T) {
	t.Parallel()
	acquire := newCommand("acquire", "Acquire")
	run := newCommand("run", "Run")
	for _, name := range []string{"by", "link", "wait"} {
		acquire.Flags().Bool(name, false, "the same")
		run.Flags().Bool(name, false, "the same")
	}
	acquire.Flags().Bool("keep", false, "after the release")
	run.Flags().Bool("keep", false, "after the command")
	run.Flags().Bool("confine", false, "only here")
	commands, err := listCommands(newCommand("program", "Do it", acquire, run))
	require.NoError(t, err)

	page := renderTemplate(t, "program", listEntries(commands))
	require.Contains(t, page, "Acquire.\n\n- `--keep`: after the release\n\nFlags as in [`program run`](#program-run): `--by`, `--link`, `--wait`.\n")
	require.Contains(t, page, "Run.\n\n- `--by`: the same\n")
}

func TestHelpTextsStayLiteral(t *testing.T) {
	t.Parallel()
	require.Equal(t, "\\<a> \\* `<a> * \\|`", escapeMarkdown("<a> * `<a> * |`"))
	require.Equal(t, `\&./x \-\-a \(aqb\(aq \e \[u00E9]`, escapeRoff(`./x --a 'b' \ é`))
}
