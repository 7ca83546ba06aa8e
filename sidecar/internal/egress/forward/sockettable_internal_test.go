package forward

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func newSocketProvider(t *testing.T, name, path, scopes string) Provider {
	pattern, err := scope.ParsePattern(scopes)
	require.NoError(t, err)
	return Provider{Name: name, URL: unixScheme + path, Scopes: scope.Patterns{pattern}}
}

func TestSocketTable_ChoosesTheStrictestOwnProviderInAnyOrder(t *testing.T) {
	t.Parallel()
	mirror := newSocketProvider(t, "a-mirror", "/run/docker.sock", "acme/environment:*")
	mirror.ReadOnly = true
	providers := []Provider{
		mirror,
		newSocketProvider(t, "docker", "/var/run/docker.sock", "acme/environment:prod"),
		newSocketProvider(t, "console", "/run/consoles/{name}.sock", "acme/device:*"),
		newSocketProvider(t, "odd", "/run/[odd]*.sock", "acme/device:*"),
	}
	engine := []string{"/run/docker.sock", "/var/run/docker.sock"}
	for range 2 {
		slices.Reverse(providers)
		table := newSocketTable(providers)
		require.ElementsMatch(t, append([]string{"/run/consoles/*.sock", `/run/\[odd]\*.sock`}, engine...), table.patterns)
		for _, c := range []struct {
			scope    string
			paths    []string
			provider string
			refusal  gate.Code
		}{
			{scope: "acme/environment:prod", paths: engine, provider: "docker"},
			{scope: "acme/environment:test", paths: engine, provider: "a-mirror"},
			{scope: "acme/device:a", paths: engine, refusal: gate.CodeWrongScope},
			{scope: "acme/device:a", paths: []string{"/run/consoles/a.sock"}, provider: "console"},
			{scope: "acme/device:a", paths: []string{"/run/consoles/b.sock"}, refusal: gate.CodeWrongScope},
			{scope: "acme/environment:a", paths: []string{"/run/consoles/a.sock"}, refusal: gate.CodeWrongScope},
			{scope: "acme/device:a", paths: []string{"/run/other.sock"}, refusal: gate.CodeRouteDenied},
		} {
			s, err := scope.Parse(c.scope)
			require.NoError(t, err)
			w, refused := table.chooseDestination([]ownership.Term{{Scope: s}}, c.paths)
			if c.refusal != "" {
				require.NotNil(t, refused, c)
				require.Equal(t, c.refusal, refused.Code, c)
				continue
			}
			require.Nil(t, refused, c)
			require.Equal(t, c.provider, w.provider.Name, c)
		}
	}
}
