package cmdline_test

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/cmdline"
)

// checkBooleanFlags splits a line at each space, so two spaces enclose an empty word.
func checkBooleanFlags(line string) error {
	root := program()
	revoke := &cobra.Command{Use: "revoke <node>"}
	revoke.Flags().Bool("in-advance", false, "")
	root.AddCommand(revoke)
	return cmdline.ParseLine(root, strings.Split(line, " ")).CheckBooleanFlags()
}

func TestCheckBooleanFlags_RejectsASeparateValue(t *testing.T) {
	t.Parallel()
	for line, word := range map[string]string{
		"run --verbose true -- ./deploy":                  "true",
		"run --verbose True -- ./deploy":                  "True",
		"run --verbose false --kill-grace 1m -- ./deploy": "false",
		"run -v true --":                                  "true",
		"run -v true ./deploy":                            "true",
		"run --verbose  -- ./deploy":                      "",
		"run --verbose yes -- ./deploy":                   "yes",
		"run --verbose NO --units 2 -- ./deploy":          "NO",
		"-o json run --verbose 1 -- ./deploy":             "1",
		"force-release --verbose true":                    "true",
		"force-release --verbose 0 --reason x":            "0",
	} {
		err := checkBooleanFlags(line)
		require.ErrorContains(t, err, `so "`+word+`" would be`, line)
		require.ErrorContains(t, err, "write --verbose=true or --verbose=false", line)
	}
	for line, want := range map[string]string{
		"run --kill-grace 1m true -- ./deploy": `"true" belongs to no flag`,
		"run --units 2  -- ./deploy":           `"" belongs to no flag`,
		"revoke --in-advance true":             "--in-advance=true",
		"revoke node-a --in-advance yes":       "--in-advance=true",
	} {
		require.ErrorContains(t, checkBooleanFlags(line), want, line)
	}
}

func TestCheckBooleanFlags_KeepsCommandsAndArguments(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"run --verbose true",
		"run --verbose -- true -- x",
		"run --verbose=true -- ./deploy",
		"run --reason true -- ./deploy",
		"run -v git checkout -- file",
		"run -v rm -- file",
		"run -v yes please",
		"run ./deploy --verbose true -- x",
		"revoke --in-advance 1",
		"revoke --in-advance -- true",
	} {
		require.NoError(t, checkBooleanFlags(line), line)
	}
}

func TestSetArgs_FailsTheCommandForASeparateValue(t *testing.T) {
	t.Parallel()
	root := cmdline.NewParentCommand("daemon", "")
	root.SilenceUsage, root.SilenceErrors = true, true
	key := &cobra.Command{Use: "site-key FILE", Args: cobra.ExactArgs(1), Run: func(*cobra.Command, []string) {}}
	key.Flags().Bool("rotate", false, "")
	root.AddCommand(key)

	require.NoError(t, cmdline.SetArgs(root, []string{"site-key", "--rotate", "false"}))
	err := cmdline.Execute(t.Context(), root)
	require.ErrorContains(t, err, "--rotate=false")
	require.Equal(t, 2, cmdline.ExitCode(err))
}
