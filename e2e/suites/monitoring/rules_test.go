package monitoring_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

const rulesDir = root + "/deploy/prometheus"

type rule struct {
	Alert, Record, Expr string            `yaml:",omitempty"`
	Labels, Annotations map[string]string `yaml:",omitempty"`
}

type group struct {
	Name  string
	Rules []rule
}

type ruleFile struct{ Groups []group }

func readFile(t *testing.T, path string) []byte {
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return text
}

func readAlerts(t *testing.T) (out []rule) {
	var file ruleFile
	require.NoError(t, yaml.Unmarshal(readFile(t, rulesDir+"/alerts.yaml"), &file))
	for _, g := range file.Groups {
		out = append(out, g.Rules...)
	}
	require.NotEmpty(t, out)
	return out
}

func requirePrometheus(t *testing.T, program string) {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		skipUnlessRequired(t, "%s is missing: `make deps` installs it with the package prometheus", program)
	}
}

func runPromtool(t *testing.T, args ...string) {
	t.Helper()
	requirePrometheus(t, "promtool")
	out, err := exec.CommandContext(t.Context(), "promtool", args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

func TestTheAlertsPassTheirUnitTests(t *testing.T) {
	t.Parallel()
	fired := listAlertsThatTestsFire(t)
	for _, a := range readAlerts(t) {
		assert.True(t, fired[a.Alert], "no test lets %s fire", a.Alert)
	}
	runPromtool(t, "check", "config", rulesDir+"/prometheus.yaml")
	runPromtool(t, "test", "rules", rulesDir+"/alerts_test.yaml", rulesDir+"/outages_test.yaml", rulesDir+"/incidents_test.yaml")
}

// listAlertsThatTestsFire returns the alerts that a rule test expects in the state firing.
func listAlertsThatTestsFire(t *testing.T) map[string]bool {
	type query struct {
		Expr    string
		Samples []struct{ Labels string } `yaml:"exp_samples"`
	}
	var file struct {
		Tests []struct {
			Queries []query `yaml:"promql_expr_test"`
		}
	}
	require.NoError(t, yaml.Unmarshal(readFile(t, rulesDir+"/alerts_test.yaml"), &file))
	fired := map[string]bool{}
	for _, test := range file.Tests {
		for _, q := range test.Queries {
			for _, sample := range q.Samples {
				name := seriesOf("ALERTS" + sample.Labels + " 1")[0].labels["alertname"]
				fired[name] = fired[name] || strings.Contains(q.Expr, `alertstate="firing"`)
			}
		}
	}
	return fired
}

func TestEachAlertLinksToItsSectionOfTheRunbook(t *testing.T) {
	t.Parallel()
	page := documentedMetrics(t)
	for _, a := range readAlerts(t) {
		link, ok := strings.CutPrefix(a.Annotations["runbook_url"], "https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/")
		require.True(t, ok, a.Alert)
		file, anchor, _ := strings.Cut(link, "#")
		headings := strings.ToLower(string(readFile(t, root+"/deploy/runbook/"+file)))
		assert.True(t, strings.Contains(headings, "\n## "+strings.ReplaceAll(anchor, "-", " ")+"\n"), "%s: there is no section %s", a.Alert, link)
		assert.Contains(t, []string{"warning", "critical"}, a.Labels["severity"], a.Alert)
		assert.Empty(t, unknownNames(page, a.Expr, a.Annotations["summary"]), a.Alert)
	}
}

type dashboard struct {
	Templating struct {
		List []struct{ Type, Query string }
	}
	Panels []struct {
		Type, Title string
		Targets     []struct{ Expr, LegendFormat string }
	}
}

func TestEveryQueryOfTheDashboardsParsesAndNamesWhatExists(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob(root + "/deploy/grafana/*.json")
	require.NoError(t, err)
	require.Len(t, files, 2)
	page, queries := documentedMetrics(t), group{Name: "dashboards"}
	add := func(where, expr, legend string) {
		expr = strings.ReplaceAll(expr, "$__rate_interval", "1m")
		assert.Empty(t, unknownNames(page, expr, legend), where)
		queries.Rules = append(queries.Rules, rule{Record: fmt.Sprint("query_", len(queries.Rules)), Expr: expr})
	}
	for _, file := range files {
		var d dashboard
		require.NoError(t, json.Unmarshal(readFile(t, file), &d))
		for _, v := range d.Templating.List {
			if v.Type == "query" {
				add(v.Query, regexp.MustCompile(`^label_values\((.*), (\w+)\)$`).ReplaceAllString(v.Query, "count by ($2) ($1)"), "")
			}
		}
		for _, p := range d.Panels {
			assert.Equal(t, p.Type == "row", len(p.Targets) == 0, p.Title)
			for _, target := range p.Targets {
				add(p.Title, target.Expr, target.LegendFormat)
			}
		}
	}
	text, err := yaml.Marshal(ruleFile{Groups: []group{queries}})
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "queries.yaml")
	require.NoError(t, os.WriteFile(file, text, 0o600))
	runPromtool(t, "check", "rules", file)
}

func TestAMisspeltMetricOrLabelIsNoticed(t *testing.T) {
	t.Parallel()
	got := unknownNames(documentedMetrics(t), `sum by (tenant) (rate(concurrency_leases{kind="x"}[5m])) / concurrency_lease > bool 0`, "{{scope}}")
	require.ElementsMatch(t, []string{"tenant", "kind", "concurrency_lease", "scope"}, got)
}

var (
	grouping    = regexp.MustCompile(`\b(?:by|without|on|ignoring) \(([^)]*)\)`)
	selector    = regexp.MustCompile(`\b([a-z_]\w*)(\{[^}]*\})?( *\()?`)
	placeholder = regexp.MustCompile(`\{\{ ?(?:\$labels\.)?(\w+) ?\}\}`)

	stringArgument = regexp.MustCompile(`, "[^"]*"`)
)

// parseSelectors lists the metrics of a query with the values of their matchers. It relies on promtool
// to refuse what is no PromQL.
func parseSelectors(expr string) (out []series) {
	expr = grouping.ReplaceAllString(expr, "")
	expr = stringArgument.ReplaceAllString(expr, "")
	for _, m := range selector.FindAllStringSubmatch(expr, -1) {
		if m[3] != "" || slices.Contains([]string{"and", "or", "unless", "bool"}, m[1]) { // a function or an operator
			continue
		}
		s := series{name: m[1], labels: map[string]string{}}
		for _, pair := range matcher.FindAllStringSubmatch(m[2], -1) {
			s.labels[pair[1]] = pair[3]
		}
		out = append(out, s)
	}
	return out
}

// unknownNames lists the metrics and labels that a query and its text name, and that do not exist.
func unknownNames(page map[string]metric, expr, text string) (unknown []string) {
	var all []string
	for _, s := range parseSelectors(expr) {
		name, bucket := strings.CutSuffix(s.name, "_bucket")
		m, ok := page[name]
		labels := append([]string{"job", "instance"}, m.labels...)
		if bucket {
			ok, labels = m.kind == "histogram", append(labels, "le")
		}
		if !ok && name != "up" && name != "process_start_time_seconds" {
			unknown = append(unknown, s.name)
		}
		for label := range s.labels {
			if !slices.Contains(labels, label) {
				unknown = append(unknown, label)
			}
		}
		all = append(all, labels...)
	}
	for _, m := range append(grouping.FindAllStringSubmatch(expr, -1), placeholder.FindAllStringSubmatch(text, -1)...) {
		unknown = append(unknown, slices.DeleteFunc(word.FindAllString(m[1], -1), func(l string) bool { return slices.Contains(all, l) })...)
	}
	return unknown
}
