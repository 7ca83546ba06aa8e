package cmdline_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/cmdline"
)

func TestHelpShowsFlagsWithoutTheirGoTypes(t *testing.T) {
	t.Parallel()
	root := cmdline.NewParentCommand("program", "")
	root.Flags().Bool("force", false, "a switch")
	root.Flags().StringArray("scope", nil, "a list")
	root.Flags().Int32("uses", 1, "a count")
	var out strings.Builder
	root.SetOut(&out)
	require.NoError(t, cmdline.Usage(root))
	require.Regexp(t, `\n +--force +a switch\n +--scope string +a list\n +--uses number +a count \(default 1\)\n`, out.String())
}
