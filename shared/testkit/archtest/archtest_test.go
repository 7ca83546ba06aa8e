package archtest_test

import (
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/archtest"
)

// loadOnce parses the repository for all tests, which only read it.
var loadOnce = sync.OnceValues(func() (*archtest.Tree, error) { return archtest.Load("../../..") })

func loadRepository(t *testing.T) *archtest.Tree {
	t.Helper()
	tree, err := loadOnce()
	require.NoError(t, err)
	require.NotEmpty(t, tree.Packages)
	return tree
}

func TestTheTreeKeepsTheRules(t *testing.T) {
	t.Parallel()
	tree := loadRepository(t)
	for _, rule := range archtest.Rules() {
		t.Run(rule.Name, func(t *testing.T) {
			t.Parallel()
			for _, place := range rule.Check(tree) {
				t.Errorf("%s\n\t(%s)", place, rule.Why)
			}
		})
	}
}

// broken says for each rule what it must find in testdata/broken.
func broken() map[string][]string {
	return map[string][]string{
		"layers":       {"shared/common imports authority/internal/rpc", "authority/internal/rpc imports sidecar/gate", "sidecar/gate imports authority/store"},
		"drivers":      {"authority/internal/rpc imports github.com/jackc/pgx/v5/pgxpool", "sidecar/gate imports modernc.org/sqlite", "sidecar/gate imports go.etcd.io/bbolt", "sidecar/gate imports github.com/hashicorp/yamux"},
		"generated":    {"sidecar/gate imports proto/v1"},
		"apis":         {"authority/internal/rpc imports authority/store/postgres"},
		"harnesses":    {"sidecar/gate imports shared/clock/clocktest", "sidecar/gate imports testing"},
		"pure-imports": {"shared/lease imports os", "shared/lease imports shared/common"},
		"pure-calls":   {"shared/lease/lease.go:13: time.Now", "shared/lease/lease.go:14: starts a goroutine", "shared/lease/lease.go:17: time.Since"},
		"clock":        {"sidecar/gate/gate.go:23: time.NewTimer", "sidecar/gate/gate.go:26: time.Now"},
		"sleep":        {"sidecar/gate/gate_test.go:8: time.Sleep", "shared/clock/clocktest/manual.go:6: time.Sleep"},
		"init":         {"sidecar/gate/gate.go:30: init()"},
		"state":        {"variable counter", "variable Table", "variable touched", "variable taken"},
		"names":        {"shared/common"},
		"docs":         {"shared/common: has no doc.go", "sidecar/gate: has no doc.go"},
		"prose": {
			"prose.go:14: strings.HasPrefix", "prose.go:15: strings.Contains", "prose.go:16: busy.MatchString", "prose.go:17: compares",
			"prose.go:19: compares", "prose.go:20: strconv.Atoi", "prose.go:21: switches",
			"prose.go:31: compares two texts", "prose.go:32: compares two texts",
		},
		"shared-groups": {"shared/common: is in no group", "shared/text/a/b/c/deep imports shared/lease"},
		"command":       {"shared/text/a/b/c/deep imports sidecar/internal/cli"},
		"depth":         {"shared/text/a/b/c/deep: is 6 levels"},
		"citations": {
			"cited.go:3: cites", "cited.go:4: cites", "cited.go:5: cites", "cited.go:6: cites", "cited.go:8: cites FC-99", "cited.go:9: cites FC-98",
			"cited.go:9: cites Trap 7", "cited.go:10: cites the design without a number", "config.yaml:2: cites", "docs/internals/rules/time.md:6: cites FC-97",
		},
		"heads": {"heads.go:4: ", "heads.go:6: ", "heads.go:8: ", "heads.go:10: ", "heads.go:12: "},
		"releases": {
			"releases.go:3: is for a peer of 0.1", "releases.go:5: does not name", "releases.go:7: does not name", "client.py:1: is for a peer of 0.2",
			"releases.go:18: does not name",
		},
		"test-commands": {"shared/common: has few tests", "shared/lease: the command in its doc.go finds no tests at ./shared/gone"},
		"size":          {"shared/lease/long.go: 604 lines", "Long has 87 lines"},
	}
}

// innocent lists what no rule may find in testdata/broken.
func innocent() []string {
	return []string{
		"errFine", "table can", "shared/scope", "Short", "cited.go:12", "cited.go:13", "prose.go:24", "prose.go:25", "prose.go:33", "legacy.go",
		"heads.go:17", "heads.go:19", "heads.go:21", "heads.go:23", "releases.go:9", "releases.go:11", "releases.go:13", "releases.go:16",
		"./sidecar/...",
	}
}

func TestEachRuleFindsWhatBreaksIt(t *testing.T) {
	t.Parallel()
	tree, err := archtest.Load("testdata/broken")
	require.NoError(t, err)
	want := broken()
	for _, rule := range archtest.Rules() {
		t.Run(rule.Name, func(t *testing.T) {
			t.Parallel()
			require.NotEmpty(t, want[rule.Name], "the rule has no fixture that breaks it")
			found := strings.Join(rule.Check(tree), "\n")
			for _, place := range want[rule.Name] {
				require.Contains(t, found, place)
			}
			for _, place := range innocent() {
				require.NotContains(t, found, place)
			}
		})
	}
}

func TestFieldCasesAreNamedByTests(t *testing.T) {
	t.Parallel()
	for _, missing := range archtest.MissingCases(loadRepository(t)) {
		t.Error(missing)
	}
}

func TestAFieldCaseWithoutATestIsMissed(t *testing.T) {
	t.Parallel()
	tree, err := archtest.Load("testdata/broken")
	require.NoError(t, err)
	missing := strings.Join(archtest.MissingCases(tree), "\n")
	require.Contains(t, missing, "FC-03: no test names it")
	require.NotContains(t, missing, "FC-02:")
	require.Contains(t, missing, "FC-08:", "a function that is no test proves nothing")
}
