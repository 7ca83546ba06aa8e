package referencetest

import (
	"cmp"
	"flag"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/client/operator"
	"github.com/forgeyard/concurrency/sidecar/gate"
)

const root = "../.."

var update = flag.Bool("update", false, "write the generated files")

func TestGeneratedReferenceOfKeys(t *testing.T) {
	authorityDefaults := authority.DefaultConfig()
	authorityDefaults.Policy = policyDefaults()
	operatorFile, ok := reflect.TypeFor[operator.Site]().FieldByName("config")
	require.True(t, ok)
	files := map[string]*key{}
	for name, defaults := range map[string]any{
		"authority": authorityDefaults, "policy": policyDefaults(), "sidecar": sidecar.DefaultConfig(),
		"operator": reflect.Zero(operatorFile.Type).Interface(),
	} {
		file, err := readKeys(root, defaults)
		require.NoError(t, err)
		text, err := formatSchema(file, "Forgeyard "+name+".yaml")
		require.NoError(t, err)
		checkFile(t, schemaPath(name), text, *update)
		files[name] = file
	}
	checkFile(t, root+"/docs/reference/configuration.md", renderTemplate(t, "configuration.tmpl", map[string][]*keyTable{
		"authority": buildTables(files["authority"], "policy"),
		"policy":    buildTables(files["policy"]),
		"sidecar":   buildTables(files["sidecar"], "log", "tracing", "providers[].routes"),
		"operator":  buildTables(files["operator"]),
	}), *update)
	checkVariables(t, files["authority"], authority.EnvPrefix)
	checkVariables(t, files["sidecar"], sidecar.EnvPrefix)
}

// checkVariables checks that the loader accepts the variables that the introduction of the page promises.
func checkVariables(t *testing.T, file *key, prefix string) {
	for _, row := range buildTables(file, "policy")[0].Rows {
		if strings.Contains(row.Type, typeSection) {
			continue
		}
		name := prefix + "_" + strings.ToUpper(strings.ReplaceAll(row.Path, ".", "_"))
		// 0 is a valid string, duration, boolean, integer and list.
		sources := conffile.Sources{EnvPrefix: prefix, Environ: []string{name + "=0"}}
		require.NoError(t, conffile.Load(reflect.New(file.goType).Interface(), sources), name)
	}
}

func schemaPath(name string) string { return root + "/deploy/config/" + name + ".schema.json" }

// policyDefaults has one rule of each list, with the values that apply to every kind of scope without a rule.
func policyDefaults() policy.Config {
	c := policy.DefaultConfig()
	p := policy.Default(scope.Custom)
	keys := idempotency.DefaultPolicy()
	c.Rules = []policy.Rule{{
		Requirement:      p.Requirement,
		MinTTL:           p.MinTTL,
		MaxTTL:           p.MaxTTL,
		LockDelay:        p.LockDelay,
		ClaimTimeout:     p.ClaimTimeout,
		Mode:             p.Mode,
		SupersedeTimeout: p.SupersedeTimeout,
		QueueLimit:       p.QueueLimit,
		WaitTimeout:      p.WaitTimeout,
		MaxPriority:      &p.MaxPriority,
		MaxReservation:   p.MaxReservation,
	}}
	c.Operations = []policy.OperationRule{{Retention: keys.Retention, OnDuplicate: keys.OnDuplicate}}
	return c
}

func readCodes(t *testing.T, dir string, matches func(constant) bool) []constant {
	t.Helper()
	s, err := parseSource(filepath.Join(root, dir))
	require.NoError(t, err)
	codes, err := s.selectCodes(matches)
	require.NoError(t, err, dir)
	require.NotEmpty(t, codes, dir)
	return codes
}

func TestGeneratedReferenceOfRoutes(t *testing.T) {
	file, err := readKeys(root, sidecar.DefaultConfig())
	require.NoError(t, err)
	tables := slices.DeleteFunc(buildTables(file), func(table *keyTable) bool {
		return len(table.Paths) == 0 || !strings.HasPrefix(table.Paths[0], "providers[].routes[]")
	})
	// A route names a segment of its path with the key segment, and not with a place.
	isPlace := func(c constant) bool { return c.Type == "Of" && c.Value != "path" }
	page := renderTemplate(t, "routes.tmpl", map[string]any{
		"tables":   tables,
		"places":   readCodes(t, "sidecar/internal/egress/route", isPlace),
		"safeties": readCodes(t, "shared/effect", func(c constant) bool { return c.Type == "Safety" }),
	})
	checkFile(t, root+"/docs/reference/routes.md", page, *update)
}

func TestGeneratedReferenceOfMetrics(t *testing.T) {
	sections, err := readMetrics(root)
	require.NoError(t, err)
	checkFile(t, root+"/docs/reference/metrics.md", renderTemplate(t, "metrics.tmpl", sections), *update)
}

func TestGeneratedReferenceOfCodes(t *testing.T) {
	isExitCode := func(c constant) bool {
		_, err := strconv.Atoi(c.Value)
		return err == nil && strings.HasPrefix(strings.ToLower(c.Name), "exit")
	}
	exits := append(readCodes(t, "sidecar/internal/cli", isExitCode), readCodes(t, "sidecar/internal/cli/operator", isExitCode)...)
	slices.SortStableFunc(exits, func(a, b constant) int { return cmp.Or(len(a.Value)-len(b.Value), cmp.Compare(a.Value, b.Value)) })

	refusals := readCodes(t, "sidecar/gate", func(c constant) bool { return c.Type == "Code" })
	reasons := readCodes(t, "sidecar/ownership", func(c constant) bool { return c.Type == "Reason" })
	for _, codes := range [][]constant{refusals, reasons} {
		slices.SortFunc(codes, func(a, b constant) int { return cmp.Compare(a.Value, b.Value) })
	}
	statuses := map[string]int{}
	for _, c := range refusals {
		statuses[c.Value] = gate.Code(c.Value).Status()
	}
	page := renderTemplate(t, "codes.tmpl", map[string]any{"exits": exits, "refusals": refusals, "statuses": statuses, "reasons": reasons})
	checkFile(t, root+"/docs/reference/codes.md", page, *update)
}
