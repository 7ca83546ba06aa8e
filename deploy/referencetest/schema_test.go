package referencetest

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/authority"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/testkit/archtest"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/sidecar"
)

// validate checks a YAML text against a schema, as an editor does.
func validate(t *testing.T, name, text string) error {
	t.Helper()
	compiled, err := jsonschema.NewCompiler().Compile(schemaPath(name))
	require.NoError(t, err)
	var parsed any
	require.NoError(t, yaml.Unmarshal([]byte(text), &parsed))
	asJSON, err := json.Marshal(parsed)
	require.NoError(t, err)
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(asJSON))
	require.NoError(t, err)
	return compiled.Validate(document)
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	require.NoError(t, err)
	return string(text)
}

// extractSection returns one section of a YAML file as a text of its own.
func extractSection(t *testing.T, path, name string) string {
	t.Helper()
	var file map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(readFile(t, path)), &file))
	text, err := yaml.Marshal(file[name])
	require.NoError(t, err)
	return string(text)
}

func TestSchemasAcceptTheExamples(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"authority", "sidecar"} {
		for _, dir := range []string{"deploy/config/", "deploy/jobs/"} {
			assert.NoError(t, validate(t, name, readFile(t, dir+name+".yaml")), dir+name)
		}
		parts, err := archtest.ConfigParts(root, name+".yaml")
		require.NoError(t, err)
		require.NotEmpty(t, parts)
		for part, page := range parts {
			assert.NoError(t, validate(t, name, part), page)
		}
	}
	rules := extractSection(t, "deploy/config/authority.yaml", "policy")
	require.Contains(t, rules, "match:")
	assert.NoError(t, validate(t, "policy", rules))
	assert.NoError(t, validate(t, "operator", "{address: 'h:7401', ca: ca.pem, token_file: token, sites: {west: west.yaml}}"))
}

// The built-in profiles use nearly every key of a route.
func TestTheSidecarSchemaAcceptsTheRoutesOfEveryProfile(t *testing.T) {
	t.Parallel()
	profiles, err := filepath.Glob(root + "/sidecar/internal/egress/profile/providers/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, profiles)
	for _, path := range profiles {
		var routes any
		require.NoError(t, yaml.Unmarshal([]byte(extractSection(t, path[len(root):], "routes")), &routes))
		text, err := yaml.Marshal(map[string]any{"providers": []any{map[string]any{"routes": routes}}})
		require.NoError(t, err)
		assert.NoError(t, validate(t, "sidecar", string(text)), path)
	}
}

func TestSchemasAgreeWithTheLoader(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ file, text, wrongAt string }{
		{"authority", "tracing:", ""},
		{"authority", "join: [{claims: {project_id: 815, protected: true}}]", ""},
		{"authority", "quotas: {tenants: [{rate: 0.5}]}", ""},
		{"authority", "stroe: {kind: sqlite}", "stroe"},
		{"authority", "store: {max_conns: many}", "/store/max_conns"},
		{"authority", "people: {tokens: [{grants: [{scope: x}]}]}", "/people/tokens/0/grants/0"},
		{"policy", "rules: [{pass_for: 0, max_hold: 2 hours, max_keep: 1d, wait_timeout: PT5M}]", ""},
		{"policy", "policy: {version: 1}", "policy"},
		{"policy", "rules: {match: '*'}", "/rules"},
		{"sidecar", "node: 42", ""},
		{"sidecar", "session: {ttl: 15}", "/session/ttl"},
		{"sidecar", "session: {ttl: '15'}", "/session/ttl"},
		{"sidecar", "session: {ttl: long}", "/session/ttl"},
		{"sidecar", "job: {enabled: 'yes'}", "/job/enabled"},
	} {
		target := map[string]any{"authority": &authority.Config{}, "policy": &policy.Config{}, "sidecar": &sidecar.Config{}}[row.file]
		loaded, validated := conffile.Parse(target, []byte(row.text)), validate(t, row.file, row.text)
		if row.wrongAt == "" {
			assert.NoError(t, loaded, row.text)
			assert.NoError(t, validated, row.text)
		} else {
			assert.Error(t, loaded, row.text)
			assert.ErrorContains(t, validated, row.wrongAt, row.text)
		}
	}
}

func TestSchemasRejectUnknownChoices(t *testing.T) {
	t.Parallel()
	assert.ErrorContains(t, validate(t, "authority", "store: {kind: mysql}"), "'sqlite', 'postgres'")
	assert.ErrorContains(t, validate(t, "policy", "rules: [{on_unclean_end: ignore}]"), "'reconcile', 'free', 'clean'")
	assert.ErrorContains(t, validate(t, "sidecar", "providers: [{routes: [{kind: write}]}]"), "'read', 'mutation'")
}
