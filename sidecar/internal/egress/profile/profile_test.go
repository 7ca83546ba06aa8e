package profile_test

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/profile"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

var update = flag.Bool("update", false, "write what is found behind the requests in testdata")

// TestProvidersReadRequests holds what each request of testdata is found to be
// against what stands behind it, and demands one for every route. A request can
// have one value in its header or body: "POST /a with json:/b=c".
func TestProvidersReadRequests(t *testing.T) {
	t.Parallel()
	for _, name := range profile.Names() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, err := profile.Load(name)
			require.NoError(t, err)
			table, err := route.Compile(p.Routes)
			require.NoError(t, err)
			missed := map[string]bool{}
			for _, r := range p.Routes {
				missed[key(p, r)] = true
			}
			file := "testdata/" + name + ".txt"
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			var found strings.Builder
			for line := range strings.Lines(string(text)) {
				request, _, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " = ")
				op, err := table.Classify(requestOf(request))
				require.NoError(t, err, request)
				delete(missed, key(p, op.Route))
				found.WriteString(request + " = " + meaning(op) + "\n")
			}
			require.Empty(t, missed, "no request finds these routes")
			if *update {
				require.NoError(t, os.WriteFile(file, []byte(found.String()), 0o644))
				return
			}
			require.Equal(t, string(text), found.String(), "run the test with -update and read the difference")
		})
	}
}

func requestOf(line string) route.Request {
	var r route.Request
	line, with, _ := strings.Cut(line, " with ")
	r.Method, line, _ = strings.Cut(line, " ")
	r.Path, r.Query, _ = strings.Cut(line, "?")
	if place, value, ok := strings.Cut(with, "="); ok {
		r.Value = func(at route.Location) (string, bool, error) { return value, at.String() == place, nil }
	}
	return r
}

// key is the same for a route and its copies below the prefixes and the redirect of the profile.
func key(p profile.Profile, r route.Route) string {
	for _, prefix := range p.Prefixes.Paths {
		r.Path = strings.TrimPrefix(r.Path, prefix)
	}
	r.Path = strings.Replace(r.Path, p.Redirect.To, p.Redirect.From, 1)
	return r.Name + " " + strings.Join(r.Methods, ",") + " " + r.Path
}

func meaning(op route.Operation) string {
	name := op.Name
	if op.Unrecognised {
		name = "not named"
	}
	switch {
	case op.Atomic:
		return name + ", " + string(op.Safety) + ", atomic"
	case op.Kind == route.Mutation:
		return name + ", " + string(op.Safety)
	case op.Fenced():
		return name + ", read while owned"
	}
	return name + ", read"
}

func TestEveryFactHasASource(t *testing.T) {
	t.Parallel()
	require.Len(t, profile.Names(), 13)
	for _, name := range profile.Names() {
		p, err := profile.Load(name)
		require.NoError(t, err)
		require.Equal(t, name, p.Name)
		require.NotEmpty(t, p.Title)
		for _, s := range p.Signed {
			require.Contains(t, s.Source, "/", name)
		}
		for _, r := range p.Routes {
			sources := []string{r.Source}
			for _, o := range slices.Concat(r.Outcomes, p.Outcomes) {
				sources = append(sources, o.Source)
			}
			if r.Token.Header != "" {
				sources = append(sources, r.Token.Source)
			}
			if len(r.Precondition.OneOf) > 0 {
				sources = append(sources, r.Precondition.Source)
			}
			if len(r.Probe.Answers) > 0 {
				sources = append(sources, r.Probe.Source)
			}
			for _, s := range sources {
				require.Contains(t, s, "/", "%s: %s", name, r.Name)
			}
		}
	}
}

func TestASourceIsAURLOrAFileOfARepository(t *testing.T) {
	t.Parallel()
	parse := func(code string) (profile.Profile, error) {
		return profile.Parse([]byte("sources: {doc: https://x/a, code: " + code + "}\nroutes:\n- name: a\n  path: /a\n  kind: read\n  source: doc, code"))
	}
	p, err := parse("acme/shop api/order.go (retries)")
	require.NoError(t, err)
	require.Equal(t, "https://x/a; acme/shop api/order.go (retries)", p.Routes[0].Source)
	for _, vague := range []string{"common knowledge", "acme/shop", "acme/shop (retries)"} {
		_, err = parse(vague)
		require.ErrorContains(t, err, `sources.code: "`+vague+`": must be an https URL or "owner/repository path/of/file"`)
	}
}

func TestAPrefixAppliesToARouteAndItsProbe(t *testing.T) {
	t.Parallel()
	p, err := profile.Load("github")
	require.NoError(t, err)
	table, err := route.Compile(p.Routes)
	require.NoError(t, err)
	for _, prefix := range []string{"", "/api/v3"} {
		op, err := table.Match("PUT", prefix+"/repos/acme/shop/pulls/7/merge", "")
		require.NoError(t, err)
		require.Equal(t, prefix+"/repos/{owner}/{repo}/pulls/{number}", op.Probe.Path.String())
	}
	_, err = profile.Parse([]byte("sources: {doc: https://x}\nprefixes: {paths: [api], source: doc}"))
	require.ErrorContains(t, err, `prefixes.paths: "api": must be a plain path`)
}

func TestAWrongFileIsRefusedByFieldAndValue(t *testing.T) {
	t.Parallel()
	const good = "{name: a, path: /a, kind: mutation, retry_safety: idempotent, source: doc}"
	for change, want := range map[string]string{
		"kind: mutation>kind: write":                                          `routes[0].kind "write": must be read or mutation`,
		"kind: mutation>kind: read, atomic: true":                             `routes[0].atomic with kind "read": must be a mutation`,
		"source: doc>source: dog":                                             `routes[0].source: "dog": must be a name under sources`,
		"path: /a>path: /a, report: {format: soap}":                           `routes[0].report.format "soap": must be graphql, git-push or batch`,
		"path: /a>path: /a, report: {rejected: [GONE]}":                       `routes[0].report.format "": must be graphql`,
		"path: /a>path: /a, report: {format: graphql, rejected: ['']}":        `must not have an empty entry`,
		", source: doc>":                                                      `routes[0].source: "": must be a name under sources`,
		"source: doc>sauce: doc":                                              `sauce`,
		"path: /a>path: /a, query: [x]":                                       `query`,
		"path: /a>path: /a, precondition: {one_of: [etag]}":                   `place "etag:": must be header:NAME`,
		"path: /a>path: /a, token: {header: K, max_length: 36, lifetime: 24}": `"24": must be a duration with a unit, such as 24s`,
	} {
		from, to, _ := strings.Cut(change, ">")
		_, err := profile.Parse([]byte("name: x\nsources: {doc: https://x}\nroutes: [" + strings.Replace(good, from, to, 1) + "]"))
		require.ErrorContains(t, err, want)
	}
	_, err := profile.Load("kubernets")
	require.EqualError(t, err, `profile "kubernets": must be one of gcs, git, github, gitlab, grpc, http, kubernetes, npm, oci, s3, stripe, terraform, vault`)
}

func TestListRoutesAt_LeavesAtomicToTheVendor(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		profile, host string
		isAtomic      bool
	}{
		{"s3", "S3.eu-west-1.amazonaws.com.", true}, {"s3", "store.internal", false}, {"s3", "notamazonaws.com", false},
		{"gcs", "storage.googleapis.com", true}, {"gcs", "127.0.0.1", false},
		{"oci", "registry.internal", true},
	} {
		p, err := profile.Load(c.profile)
		require.NoError(t, err)
		require.Equal(t, c.isAtomic, slices.ContainsFunc(p.ListRoutesAt(c.host), func(r route.Route) bool { return r.Atomic }), "%+v", c)
	}
}
