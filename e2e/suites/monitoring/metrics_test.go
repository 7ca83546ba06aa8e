package monitoring_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

const root = "../../.."

var (
	pageRow = regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (counter|gauge|histogram) \\|([^|]*)\\|")
	word    = regexp.MustCompile(`\w+`)
)

// metric is a row of docs/reference/metrics.md.
type metric struct {
	kind   string
	labels []string
}

func documentedMetrics(t *testing.T) map[string]metric {
	text, err := os.ReadFile(root + "/docs/reference/metrics.md")
	require.NoError(t, err)
	out := map[string]metric{}
	for _, row := range pageRow.FindAllStringSubmatch(string(text), -1) {
		require.NotContains(t, out, row[1], "docs/reference/metrics.md has it twice")
		out[row[1]] = metric{kind: row[2], labels: word.FindAllString(row[3], -1)}
	}
	return out
}

// parseSources returns the source files of the daemons that contain a text, by path.
func parseSources(t *testing.T, text string) map[string]*ast.File {
	files := map[string]*ast.File{}
	for _, dir := range []string{"authority", "sidecar", "shared"} {
		require.NoError(t, filepath.WalkDir(filepath.Join(root, dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := os.ReadFile(path)
			if err != nil || !strings.Contains(string(source), text) {
				return err
			}
			files[path], err = parser.ParseFile(token.NewFileSet(), path, source, 0)
			return err
		}))
	}
	return files
}

// requireCountersFromTheStart requires each counter, and each label value that the code counts under by a
// literal or by a refusal code. A query for the rise of a series misses the event that creates it.
func requireCountersFromTheStart(t *testing.T, page map[string]metric, served []series) {
	names, values := map[string]bool{}, map[string]bool{}
	for _, s := range served {
		names[s.name] = true
		for _, value := range s.labels {
			values[value] = values[value] || page[s.name].kind == "counter"
		}
	}
	for name, m := range page {
		assert.True(t, m.kind != "counter" || names[name], "the counter %s does not start at 0", name)
	}
	for path, file := range parseSources(t, "WithLabelValues") {
		for _, value := range listCountedLiterals(file) {
			assert.True(t, values[value], "%s: no counter starts at 0 with the label value %q", path, value)
		}
	}
	for _, code := range refusalCode.FindAllStringSubmatch(string(readFile(t, root+"/sidecar/gate/refusal.go")), -1) {
		assert.True(t, values[code[1]], "no counter starts at 0 with the refusal code %q", code[1])
	}
}

var refusalCode = regexp.MustCompile(`\bCode = "([^"]+)"`)

// listCountedLiterals returns the literals in each WithLabelValues(...).Inc() and WithLabelValues(...).Add().
func listCountedLiterals(file *ast.File) (values []string) {
	for n := range ast.Preorder(file) {
		method, ok := n.(*ast.SelectorExpr)
		if !ok || method.Sel.Name != "Inc" && method.Sel.Name != "Add" {
			continue
		}
		call, ok := method.X.(*ast.CallExpr)
		if !ok || !strings.HasSuffix(types.ExprString(call.Fun), ".WithLabelValues") {
			continue
		}
		for _, arg := range call.Args {
			if _, isLiteral := arg.(*ast.BasicLit); isLiteral {
				values = append(values, stringLiterals(arg)...)
			}
		}
	}
	return values
}

// stringLiterals lists the string literals below a node.
func stringLiterals(below ast.Node) (out []string) {
	for n := range ast.Preorder(below) {
		if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
			text, _ := strconv.Unquote(lit.Value)
			out = append(out, text)
		}
	}
	return out
}

// series is one line of a scrape.
type series struct {
	name   string
	labels map[string]string
}

var (
	typeLine   = regexp.MustCompile(`(?m)^# TYPE (\w+) (\w+)$`)
	seriesLine = regexp.MustCompile(`(?m)^(\w+)(?:\{(.*)\})? \S+$`)
	matcher    = regexp.MustCompile(`(\w+)(=~|!~|!=|=)"([^"]*)"`)
)

func seriesOf(scrape string) (out []series) {
	for _, line := range seriesLine.FindAllStringSubmatch(scrape, -1) {
		s := series{name: line[1], labels: map[string]string{}}
		for _, m := range matcher.FindAllStringSubmatch(line[2], -1) {
			s.labels[m[1]] = m[3]
		}
		out = append(out, s)
	}
	return out
}

func TestDaemonsThatHaveJustStartedServeWhatPageAndAlertsName(t *testing.T) {
	t.Parallel()
	s := newStack(t)
	s.startReplica(cluster.Serving{More: map[string]any{"webhooks": s.writeWebhooks(newReceiver(t, nil), make([]byte, 32))}})
	sidecar := s.startSidecar("node-a")
	var scrape string
	waitUntil(t, "the sidecar has tried its timer", func() (string, bool) {
		_, scrape = getFromOps(t, sidecar.Ops, "/metrics")
		return scrape, strings.Contains(scrape, "kill_timer_works")
	})
	require.Contains(t, scrape, `forgeyard_sidecar_start_timestamp_seconds{node="node-a"}`)
	_, ofAuthority := getFromOps(t, s.Authority.Ops, "/metrics")
	scrape += ofAuthority
	page, served := documentedMetrics(t), seriesOf(scrape)

	for _, line := range typeLine.FindAllStringSubmatch(scrape, -1) {
		if !strings.HasPrefix(line[1], "go_") && !strings.HasPrefix(line[1], "process_") {
			assert.Equal(t, line[2], page[line[1]].kind, "type of %s in docs/reference/metrics.md", line[1])
		}
	}
	for _, one := range served {
		if m, ok := page[strings.TrimSuffix(one.name, "_count")]; ok {
			require.ElementsMatch(t, m.labels, slices.Collect(maps.Keys(one.labels)), "labels of %s in docs/reference/metrics.md", one.name)
		}
	}
	requireSeriesOfAlerts(t, served)
	requireCountersFromTheStart(t, page, served)
}

// requireSeriesOfAlerts also requires an alert for each health check.
func requireSeriesOfAlerts(t *testing.T, served []series) {
	has := func(name, label, value string) bool {
		return slices.ContainsFunc(served, func(s series) bool { return s.name == name && s.labels[label] == value })
	}
	// Prometheus makes up. The others have a series for each problem, and none before.
	later := []string{
		"up", "forgeyard_policy_refused", "concurrency_blocked_scope", "concurrency_device_down",
		"forgeyard_unwell_node_lease_end_timestamp_seconds", "forgeyard_unwell_node_leases", "forgeyard_node_findings",
	}
	watched := map[string]bool{}
	for _, a := range readAlerts(t) {
		for _, sel := range parseSelectors(a.Expr) {
			if slices.Contains(later, sel.name) {
				continue
			}
			assert.True(t, has(sel.name, "", ""), "%s: %s is not served from the start", a.Alert, sel.name)
			for label, values := range sel.labels {
				for value := range strings.SplitSeq(values, "|") {
					assert.True(t, has(sel.name, label, value), "%s: %s{%s=%q} is not served from the start", a.Alert, sel.name, label, value)
					watched[value] = true
				}
			}
		}
	}
	for _, s := range served {
		if s.name == "forgeyard_doctor_severity" {
			assert.True(t, watched[s.labels["check"]], "no alert watches the check %s", s.labels["check"])
		}
	}
}
