package conffile_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/conffile"
)

func repeatLine(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format+"\n", i)
	}
	return b.String()
}

func TestAFileAboveTheLimitIsNotRead(t *testing.T) {
	t.Parallel()
	huge := file(t, "")
	require.NoError(t, os.Truncate(huge, 300<<20))
	for _, path := range []string{huge, "/dev/zero"} {
		require.ErrorContains(t, conffile.Load(&config{}, conffile.Sources{Path: path}), path+": is larger than the limit of 16 MiB")
	}
}

func TestAFloodOfProblemsIsCutShort(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		repeatLine("key%d: 1", 900):                         "\nand 850 more problems",
		"providers:\n" + repeatLine("- {key%d: 1}", 20_000): "\nand 19950 more problems",
		repeatLine("key%d: 1", 20_000):                      "the section has 20000 keys, and the limit is 1000",
		repeatLine("node: %d", 900):                         `line 2: mapping key "node" already defined at line 1`,
		"max: " + strings.Repeat("x", 1<<20):                "xxx...",
		"session:\n" + repeatLine("\tkey%d: 1", 20_000):     "the limit is 1000",
	} {
		err := conffile.Load(&config{}, conffile.Sources{Path: file(t, text)})
		require.ErrorContains(t, err, want)
		require.Less(t, len(err.Error()), 20_000)
	}
}
