package route_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

func gitTable(t testing.TB) route.Table {
	t.Helper()
	table, err := route.Compile([]route.Route{
		{Name: "git fetch", Methods: []string{"POST"}, Path: "/*/git-upload-pack", Kind: route.Read},
		{Name: "git push", Methods: []string{"POST"}, Path: "/*/git-receive-pack", Kind: route.Mutation, Safety: effect.InspectBeforeRetry},
		{Name: "secret", Methods: []string{"GET"}, Path: "/secrets/**", Kind: route.Read, Gate: route.GateAll},
		{Name: "put plan", Methods: []string{"PUT"}, Path: "/plans/*", Kind: route.Mutation, Safety: effect.Idempotent},
		{Name: "run", Methods: []string{"GET"}, Path: "/run", Kind: route.Mutation},
	})
	require.NoError(t, err)
	return table
}

func TestMatch(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		method, path, name string
		fenced             bool
		safety             effect.Safety
	}{
		{"POST", "/repo.git/git-upload-pack", "git fetch", false, ""},
		{"POST", "/repo.git/git-receive-pack", "git push", true, effect.InspectBeforeRetry},
		{"GET", "/repo.git/info/refs", "GET /repo.git/info/refs", false, ""},
		{"GET", "/secrets/a/b", "secret", true, ""},
		{"PUT", "/plans/prod", "put plan", true, effect.Idempotent},
		{"GET", "/run", "run", true, effect.ManualOnly},
		{"GET", "/run/", "run", true, effect.ManualOnly},
		{"HEAD", "/run", "run", true, effect.ManualOnly},
		{"HEAD", "/secrets", "secret", true, ""},
		{"GET", "/", "GET /", false, ""},
		{"PUT", "/plans/prod/", "put plan", true, effect.Idempotent},
		{"PUT", "/plans/", "PUT /plans/", true, effect.ManualOnly},
		{"PUT", "/plans/prod/more", "PUT /plans/prod/more", true, effect.ManualOnly},
		{"DELETE", "/plans/prod", "DELETE /plans/prod", true, effect.ManualOnly},
		{"PROPFIND", "/x", "PROPFIND /x", true, effect.ManualOnly},
		{"put", "/plans/prod", "put /plans/prod", true, effect.ManualOnly},
		{"PUT", "/plans/pro%64", "put plan", true, effect.Idempotent},
	} {
		op, err := gitTable(t).Match(tc.method, tc.path, "")
		require.NoError(t, err)
		require.Equal(t, tc.name, op.Name, "%s %s", tc.method, tc.path)
		require.Equal(t, tc.fenced, op.Fenced(), "%s %s", tc.method, tc.path)
		require.Equal(t, tc.safety, op.Safety, "%s %s", tc.method, tc.path)
	}
}

// TestTrap17_PathsThatTwoServersReadDifferentlyAreRefused is the table of path
// tricks.
//
// Proxy trap 17: Paths with two readings. %2e%2e, %2F and // can make a request match one route at the proxy and
// another one at the provider. Such a path passes only if every interpretation leads to the same route.
func TestTrap17_PathsThatTwoServersReadDifferentlyAreRefused(t *testing.T) {
	t.Parallel()
	for _, path := range []string{
		"", "plans", "/plans/%2e%2e/x", "/plans/%2E%2E/x", "/plans/..", "/plans/./x", "//plans", "/run//", "/secrets%2Fprod", "/secrets%2fprod",
		"/run;v=1", "/run%3Bv=1", "/secrets\\prod", "/secrets%5cprod", "/secrets%252Fprod", "/secrets%25%32%66prod", "/%2572un", "/plans/..;/x", "/plans/..%5cx",
		"/plans/%2500", "/%" + strings.Repeat("25", 70),
		"/plans/%00", "/plans/%", "/plans/%zz", "/plans/%252e", "/plans/\x01", "/plans/%0a",
	} {
		_, err := gitTable(t).Match("GET", path, "")
		var bad *route.PathError
		require.ErrorAs(t, err, &bad, "%q", path)
		require.Equal(t, path, bad.Path)
		require.NotEmpty(t, bad.Problem)
	}
}

func TestCompileNamesIndexFieldAndValue(t *testing.T) {
	t.Parallel()
	good := route.Route{Name: "a", Path: "/a", Kind: route.Read}
	for want, change := range map[string]func(*route.Route){
		`routes[1].name: must not be empty`:                func(r *route.Route) { r.Name = "" },
		`routes[1].path "a": must start with /`:            func(r *route.Route) { r.Path = "a" },
		`routes[1].path "/**/a": ** must come last`:        func(r *route.Route) { r.Path = "/**/a" },
		`routes[1].kind "write": must be read or mutation`: func(r *route.Route) { r.Kind = "write" },
		`routes[1].methods "get": must be upper case`:      func(r *route.Route) { r.Methods = []string{"get"} },
		`routes[1].retry_safety "sure": must be idempotent, provider-idempotent, inspect-before-retry or manual-only`: func(r *route.Route) { r.Safety = "sure" },
	} {
		bad := good
		change(&bad)
		_, err := route.Compile([]route.Route{good, bad})
		require.EqualError(t, err, want)
	}
}

// gitlab has both kinds of names in its paths, and a query that counts.
func gitlab(t testing.TB) route.Table {
	t.Helper()
	table, err := route.Compile([]route.Route{
		{Name: "try", Methods: []string{"PUT"}, Path: "/{object...}", Query: map[string]string{"dryRun": "All"}, Kind: route.Read},
		{Name: "file", Methods: []string{"PUT"}, Path: "/projects/{project...}/files/{file...}", Kind: route.Mutation},
		{Name: "by digest", Methods: []string{"PUT"}, Path: "/{name...}/manifests/sha256:{digest}", Kind: route.Mutation, Safety: effect.Idempotent},
		{Name: "by tag", Methods: []string{"PUT"}, Path: "/{name...}/manifests/{tag}", Kind: route.Mutation},
		{Name: "parts", Methods: []string{"POST"}, Path: "/{object...}", Query: map[string]string{"uploads": "*"}, Kind: route.Mutation, Safety: effect.Idempotent},
	})
	require.NoError(t, err)
	return table
}

func TestMatchNamesSeveralSegmentsAndQueries(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ method, path, query, name string }{
		{"PUT", "/projects/a/b/files/c/d", "", "file"},
		{"PUT", "/projects/a/files", "", "PUT /projects/a/files"},
		{"PUT", "/a/b/manifests/sha256:0f", "", "by digest"},
		{"PUT", "/a/b/manifests/sha256:", "", "by tag"},
		{"PUT", "/manifests/x", "", "PUT /manifests/x"},
		{"PUT", "/a/manifests/x", "dryRun=All", "try"},
		{"PUT", "/a/manifests/x", "%64ryRun=All&x=1", "try"},
		{"PUT", "/a/manifests/x", "dryRun=", "by tag"},
		{"POST", "/a/b", "uploads", "parts"},
		{"POST", "/a/b", "uploads=", "parts"},
		{"POST", "/a/b", "uploads=1&uploads=2", "parts"},
		{"POST", "/a/b", "upload=1", "POST /a/b"},
	} {
		op, err := gitlab(t).Match(tc.method, tc.path, tc.query)
		require.NoError(t, err)
		require.Equal(t, tc.name, op.Name, "%s %s?%s", tc.method, tc.path, tc.query)
	}
}

// An encoded slash passes where both readings find one route, since it then
// changes nothing about what the request is.
func TestAnEncodedSlashPassesWhereItMakesNoDifference(t *testing.T) {
	t.Parallel()
	op, err := gitlab(t).Match("PUT", "/projects/a%2Fb/files/c%2fd", "")
	require.NoError(t, err)
	require.Equal(t, "file", op.Name)
	op, err = gitlab(t).Match("PUT", "/projects/a%2Fb%2Ego/files/c%2fd%2Erb", "")
	require.NoError(t, err)
	require.Equal(t, "file", op.Name, "as clients of GitLab write it")
	for _, path := range []string{
		"/projects/a%2Ffiles/b", "/projects/a/files/x%2fmanifests%2fy", "/projects/a%2F..%2Fb/files/c", "/%2Fprojects/a/files/c",
		"/a%2fmanifests/x", "/projects/a/files/%2E",
	} {
		_, err := gitlab(t).Match("PUT", path, "")
		if path == "/projects/a/files/x%2fmanifests%2fy" {
			require.NoError(t, err, "the first route takes both readings")
			continue
		}
		var bad *route.PathError
		require.ErrorAs(t, err, &bad, path)
	}
}

// Object stores and file APIs allow these characters in names.
func TestUnusualNamesPassWhereEveryReadingMeansTheSame(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"a//b", "/a", "a//", "day=2026-01-01%253A00", "100%25", "a;b", "a%3Bb", "a%5Cb", "a%2F%2Fb%2525;c"} {
		op, err := gitlab(t).Match("PUT", "/projects/p/files/"+name, "")
		require.NoError(t, err, name)
		require.Equal(t, "file", op.Name, name)
		for method, fenced := range map[string]bool{"GET": false, "DELETE": true} {
			op, err = gitlab(t).Match(method, "/unnamed/"+name, "")
			require.NoError(t, err, name)
			require.True(t, op.Unrecognised, name)
			require.Equal(t, fenced, op.Fenced(), name)
		}
	}
	table, err := route.Compile([]route.Route{{Name: "list", Methods: []string{"GET"}, Path: "/refs/*", Kind: route.Read}, publish(t)})
	require.NoError(t, err)
	op, err := table.Match("PUT", "/a//b%253A;c", "")
	require.NoError(t, err)
	require.Equal(t, "a//b%253A%3Bc", op.Segments["package"], "a probe asks for the same name")
	_, err = table.Match("GET", "/refs/heads%2Fmain", "")
	require.ErrorContains(t, err, `is operation "list" for some servers and operation "publish" for others`)
	table, err = route.Compile([]route.Route{{Name: "list", Path: "/refs/*", Kind: route.Read}})
	require.NoError(t, err)
	op, err = table.Match("GET", "/refs/heads%2Fmain", "")
	require.NoError(t, err, "both readings are free reads")
	require.Equal(t, "list", op.Name)
}

// TestTrap16_QueriesThatTwoServersReadDifferentlyAreRefused: where a route looks
// at a key, all servers must find the same there.
func TestTrap16_QueriesThatTwoServersReadDifferentlyAreRefused(t *testing.T) {
	t.Parallel()
	for _, query := range []string{"dryRun=All&dryRun=", "dryrun=All", "dryRun=All&DRYRUN=None", "x=1;dryRun=All", "dryRun=All&x=%zz"} {
		_, err := gitlab(t).Match("PUT", "/a/manifests/x", query)
		var bad *route.QueryError
		require.ErrorAs(t, err, &bad, query)
		require.NotContains(t, err.Error(), "All", "a query may hold a signature")
	}
	_, err := gitTable(t).Match("PUT", "/plans/prod", "x=1;x=2")
	require.NoError(t, err, "no route looks at it")
}

func FuzzMatch(f *testing.F) {
	f.Add("POST", "/repo.git/git-receive-pack", "")
	f.Add("GET", "/a/%2e%2e/b", "")
	f.Add("PUT", "/projects/a%2fb/files/c", "dryRun=All")
	tables := []route.Table{gitTable(f), gitlab(f)}
	f.Fuzz(func(t *testing.T, method, path, query string) {
		for _, table := range tables {
			op, err := table.Match(method, path, query)
			if err != nil {
				continue
			}
			if !op.Fenced() && op.Kind != route.Read {
				t.Fatalf("%q %q is neither fenced nor a read", method, path)
			}
			decoded, err := url.PathUnescape(path)
			if err != nil {
				t.Fatalf("%q was accepted and is no path: %v", path, err)
			}
			// A server that decodes first must find the same.
			again, err := table.Match(method, (&url.URL{Path: decoded}).EscapedPath(), query)
			if err != nil || again.Fenced() != op.Fenced() || op.Fenced() && again.Name != op.Name {
				t.Fatalf("%q is %q, decoded it is %q: %v", path, op.Name, again.Name, err)
			}
		}
	})
}
