package referencetest

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// metric is a row of metrics.md.
type metric struct {
	Name, Type, Help string
	Labels           []string
}

var metricName = regexp.MustCompile(`^(forgeyard|concurrency|idempotency)_[a-z_]+$`)

// metricSections assigns the metrics of a file to a section of metrics.tmpl. The first prefix that matches decides.
var metricSections = []struct{ prefix, section string }{
	{"authority/internal/coordinator/nodes/", "nodes"},
	{"authority/internal/coordinator/operator/", "state"},
	{"authority/internal/coordinator/", "events"},
	{"authority/internal/dashboard/", "dashboard"},
	{"authority/internal/fleet/notify/", "store"},
	{"authority/internal/fleet/", "nodes"},
	{"authority/internal/monitor/audit/", "audit"},
	{"authority/internal/monitor/doctor/nodemetrics.go", "eachnode"},
	{"authority/internal/monitor/doctor/unwellnodes.go", "unwell"},
	{"authority/internal/monitor/doctor/", "state"},
	{"authority/internal/monitor/webhook/", "events"},
	{"authority/internal/replica/sweeper/maintenance.go", "state"},
	{"authority/internal/rpc/nodeapi/", "nodes"},
	{"authority/internal/sites/", "sites"},
	{"authority/", "store"},
	{"sidecar/", "sidecar"},
	{"shared/", "both"},
}

// readMetrics returns the metrics of the daemons by section, each sorted by name. It reads the
// source, because a running daemon serves some metrics only after their first event.
func readMetrics(root string) (map[string][]metric, error) {
	sections := map[string][]metric{}
	for _, dir := range []string{"authority", "sidecar", "shared"} {
		err := fs.WalkDir(os.DirFS(root), dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			metrics, err := parseMetrics(filepath.Join(root, path))
			section := findSection(path)
			sections[section] = append(sections[section], metrics...)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	for _, metrics := range sections {
		slices.SortFunc(metrics, func(a, b metric) int { return cmp.Compare(a.Name, b.Name) })
	}
	return sections, nil
}

func findSection(path string) string {
	for _, s := range metricSections {
		if strings.HasPrefix(path, s.prefix) {
			return s.section
		}
	}
	return ""
}

// parseMetrics returns the metrics that a file declares.
func parseMetrics(path string) (metrics []metric, err error) {
	text, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(text), "prometheus/client_golang") {
		return nil, err
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, text, 0)
	if err != nil {
		return nil, err
	}
	for n := range ast.Preorder(file) {
		call, ok := n.(*ast.CallExpr)
		if !ok || len(call.Args) == 0 {
			continue
		}
		m := readDeclaration(call.Args)
		if !metricName.MatchString(m.Name) {
			continue
		}
		if m.Help == "" {
			return nil, fmt.Errorf("%s: the metric %s has no description: write its help as a string literal", path, m.Name)
		}
		metrics = append(metrics, m)
	}
	return metrics, nil
}

// readDeclaration reads the arguments of a call: the options of Prometheus and a list of labels,
// or name, help and labels. In the second form, a name with _total is a counter and any other a
// gauge. The suite monitoring compares types and labels with those that the daemons serve.
func readDeclaration(args []ast.Expr) metric {
	if options, ok := args[0].(*ast.CompositeLit); ok {
		m := readOptions(options)
		if list, ok := args[len(args)-1].(*ast.CompositeLit); ok && list != options {
			m.Labels = append(m.Labels, listStrings(list.Elts)...)
		}
		return m
	}
	m := metric{Name: readString(args[0]), Type: "gauge"}
	if strings.HasSuffix(m.Name, "_total") {
		m.Type = "counter"
	}
	if len(args) > 1 {
		m.Help = readString(args[1])
		m.Labels = listStrings(args[2:])
	}
	return m
}

// readOptions reads a literal such as prometheus.CounterOpts.
func readOptions(options *ast.CompositeLit) (m metric) {
	typeName := strings.TrimPrefix(types.ExprString(options.Type), "prometheus.")
	m.Type = strings.ToLower(strings.TrimSuffix(typeName, "Opts"))
	for _, element := range options.Elts {
		field, ok := element.(*ast.KeyValueExpr)
		if !ok {
			continue
		}
		switch types.ExprString(field.Key) {
		case "Name":
			m.Name = readString(field.Value)
		case "Help":
			m.Help = readString(field.Value)
		case "ConstLabels":
			if labels, ok := field.Value.(*ast.CompositeLit); ok {
				m.Labels = listStrings(labels.Elts)
			}
		}
	}
	return m
}

// listStrings returns the string literals of a list, or the keys of a map.
func listStrings(elements []ast.Expr) (texts []string) {
	for _, element := range elements {
		if entry, ok := element.(*ast.KeyValueExpr); ok {
			element = entry.Key
		}
		if text := readString(element); text != "" {
			texts = append(texts, text)
		}
	}
	return texts
}

// readString returns the value of a string literal or of a sum of them, and otherwise "".
func readString(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return text
	case *ast.BinaryExpr:
		return readString(e.X) + readString(e.Y)
	}
	return ""
}
