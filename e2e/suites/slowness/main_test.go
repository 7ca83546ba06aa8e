package slowness_test

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

func TestMain(m *testing.M) {
	fixture.Main(m)
}

func isLongForm() bool { return os.Getenv("LONG") != "" }

// isolatedCase is a subtest that needs namespaces of its own.
type isolatedCase struct {
	name string
	// run returns the case's line of the table, with tabs between the columns.
	run func(t *testing.T, bin string) string
}

// envResults names the directory in which the process of each case leaves its line of the table.
const envResults = "FORGEYARD_SLOWNESS_RESULTS"

// maxCasesAtOnce is five times the flag -parallel, because the cases mostly wait.
func maxCasesAtOnce() int {
	return 5 * flag.Lookup("test.parallel").Value.(flag.Getter).Get().(int)
}

// runIsolated runs each case in a process of its own, and logs their results as a table.
func runIsolated(t *testing.T, header string, cases []isolatedCase) {
	exectest.NeedNamespaces(t)
	bin := fixture.Programs(t)
	isOuterProcess := os.Getenv(envResults) == ""
	if isOuterProcess {
		t.Setenv(envResults, shortdir.New(t))
	}

	verdicts := make([]string, len(cases)) // empty for a case that -run leaves out
	slots := make(chan struct{}, maxCasesAtOnce())
	var running sync.WaitGroup
	for i, c := range cases {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			passed := t.Run(c.name, func(t *testing.T) {
				verdicts[i] = verdictOK
				if ownnet.Enter(t) {
					line := c.run(t, bin)
					require.NoError(t, os.WriteFile(resultFile(c), []byte(line), 0o600))
				}
			})
			if !passed {
				verdicts[i] = verdictFailed
			}
		})
	}
	running.Wait()
	if isOuterProcess {
		t.Log(formatTable(header, cases, verdicts))
	}
}

const (
	verdictOK     = "ok"
	verdictFailed = "FAILED"
)

func resultFile(c isolatedCase) string { return filepath.Join(os.Getenv(envResults), c.name) }

func formatTable(header string, cases []isolatedCase, verdicts []string) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "\ncase\tverdict\t%s\n", header)
	noResult := strings.Repeat("-\t", strings.Count(header, "\t")) + "unknown: the case has ended early"
	counts := map[string]int{}
	for i, c := range cases {
		if verdicts[i] == "" {
			continue
		}
		counts[verdicts[i]]++
		line := cmp.Or(poll.ReadText(resultFile(c)), noResult)
		fmt.Fprintf(table, "%s\t%s\t%s\n", c.name, verdicts[i], line)
	}
	table.Flush()
	fmt.Fprintf(&text, "Of %d cases, %d passed, and %d failed.", len(cases), counts[verdictOK], counts[verdictFailed])
	return text.String()
}
