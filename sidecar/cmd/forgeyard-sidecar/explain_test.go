package main

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write the golden files anew")

const explained = `
providers:
  - {name: kubernetes, url: https://k8s.internal, profile: kubernetes}
  - {name: store, url: https://s3.eu-west-1.amazonaws.com, profile: s3}
  - {name: pay, url: https://pay.internal, profile: stripe}
  - name: git
    url: https://git.internal
    profile: git
    routes:
      - {name: push to a mirror, methods: [POST], path: /mirrors/*/git-receive-pack, kind: mutation, retry_safety: idempotent}
  - {name: broken, url: https://x.internal, profile: kubernets}
  - {name: console, url: 'tcp://lab:5555'}
`

func explain(t *testing.T, request string) (string, error) {
	t.Helper()
	return explainWithConfig(t, explained, request)
}

func explainWithConfig(t *testing.T, config, request string) (string, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "sidecar.yaml")
	require.NoError(t, os.WriteFile(path, []byte(config), 0o600))
	var out bytes.Buffer
	err := runCLI(t.Context(), []string{"check-config", "-c", path, "--explain", request}, nil, &out)
	return out.String(), err
}

func TestExplainTellsWhatARequestIs(t *testing.T) {
	t.Parallel()
	for file, request := range map[string]string{
		"kubernetes-update": "PUT kubernetes /api/v1/namespaces/x/configmaps/y",
		"kubernetes-create": "POST kubernetes /apis/apps/v1/namespaces/x/deployments",
		"s3-put":            "PUT store /releases/shop/1.0.tgz",
		"stripe-charge":     "post pay /v1/charges",
		"git-push":          "POST git /acme/shop.git/git-receive-pack",
		"git-advertise":     "GET git /acme/shop.git/info/refs?service=git-receive-pack",
		"own-route":         "POST git /mirrors/shop.git/git-receive-pack",
		"unnamed":           "DELETE git /acme/shop.git",
	} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			got, err := explain(t, request)
			require.NoError(t, err)
			got = "$ forgeyard-sidecar check-config -c sidecar.yaml --explain \"" + request + "\"\n" + got
			golden := "testdata/explain-" + file + ".txt"
			if *update {
				require.NoError(t, os.MkdirAll("testdata", 0o755))
				require.NoError(t, os.WriteFile(golden, []byte(got), 0o644))
			}
			want, err := os.ReadFile(golden)
			require.NoError(t, err)
			require.Equal(t, string(want), got, "run the test with -update and read the difference")
		})
	}
}

func TestExplainSaysWhatIsWrongWithAQuestion(t *testing.T) {
	t.Parallel()
	for request, want := range map[string]string{
		"":                         `explain "": must read "METHOD provider /path"`,
		"PUT /x":                   `must read "METHOD provider /path"`,
		"PUT k8s /x":               `provider "k8s": must be one of kubernetes, store, pay, git, broken, console`,
		"PUT broken /x":            `providers[4]: profile "kubernets": must be one of`,
		"PUT console /x":           `provider "console": speaks no HTTP`,
		"PUT kubernetes /a/%2e%2e": `the proxy refuses it: path "/a/%2e%2e"`,
	} {
		_, err := explain(t, request)
		require.ErrorContains(t, err, want)
	}
}

const uploadRoutes = `
providers:
  - name: files
    url: https://files.internal
    routes:
      - {name: plain, path: /plain, kind: mutation}
      - {name: atomic, path: /atomic, kind: mutation, atomic: true}
      - {name: harmless, path: /harmless, kind: mutation, retry_safety: idempotent, harmless: true}
      - {name: quoting, path: /quoting, kind: mutation, atomic: true, quotes_url: true}
      - name: versioned
        path: /versioned
        kind: mutation
        retry_safety: idempotent
        atomic: true
        precondition: {one_of: ['json:/version']}
      - name: judged
        path: /judged
        kind: mutation
        atomic: true
        outcomes: [{status: 409, at: 'header:ETag', is: '{body:sha256}', says: done, why: it is stored already}]
      - name: probed
        path: /probed
        kind: mutation
        retry_safety: idempotent
        atomic: true
        probe:
          path: /probed
          answers: [{status: 200, at: 'body:sha256', is: '{body:sha256}', says: applied}]
          window: 1m
`

func TestExplain_SaysWhetherAnUploadIsStreamed(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"/atomic":    "streamed above 1 MiB",
		"/harmless":  "streamed above 1 MiB",
		"/plain":     "not streamed: the route is neither atomic nor harmless",
		"/quoting":   "not streamed: the route has quotes_url",
		"/versioned": "not streamed: the precondition needs the body",
		"/judged":    "not streamed: an outcome rule needs the body",
		"/probed":    "not streamed: the probe needs the body",
	} {
		got, err := explainWithConfig(t, uploadRoutes, "PUT files "+path)
		require.NoError(t, err)
		require.Contains(t, got, "\nupload        "+want, path)
	}
}
