package workflowgroup_test

import (
	"encoding/base64"
	"encoding/hex"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli/workflowgroup"
)

// The tokens are put together here, so that no scanner takes them for real ones.
func TestCredentialsAreRefusedAndNotRepeated(t *testing.T) {
	t.Parallel()
	letters := strings.Repeat("abcdefgh", 6)
	for name, value := range map[string]string{
		"github":             "ghp_" + letters[:36],
		"github in a branch": "feature/ghs_" + letters[:36],
		"gitlab":             "glpat-" + letters[:20],
		"slack":              "xoxb-" + "1234567890-abc",
		"aws":                "AKIA" + "ABCDEFGHIJKLMNOP",
		"npm":                "npm_" + letters[:36],
		"vault":              "hvs." + letters[:24],
		"pem":                "-----BEGIN " + "PRIVATE KEY-----\nMIIE\n",
		"web token":          "eyJ" + "hbGciOiJub25lIn0." + "eyJzdWIiOiJ4In0.",
		"address":            "https://ci:" + "hunter2@git.example/shop",
		"key in hex":         strings.Repeat("0a1b2c3d", 8),
	} {
		for _, typ := range []workflowgroup.Type{workflowgroup.Project, "region"} {
			_, err := workflowgroup.Group("acme", workflowgroup.Part{Type: typ, Value: value})
			require.ErrorContains(t, err, string(typ)+": the value looks like a credential", name)
			require.NotContains(t, err.Error(), value[len(value)/2:], name)
		}
	}
	_, err := workflowgroup.Group("acme", workflowgroup.Part{Type: "deploy-token", Value: "x"})
	require.ErrorContains(t, err, "looks like a credential")
}

func TestMostRandomSecretsAreRefused(t *testing.T) {
	t.Parallel()
	random := rand.NewChaCha8([32]byte{1})
	const each = 1000
	missed := 0
	for range each {
		var b [32]byte
		random.Read(b[:])
		for _, text := range []string{hex.EncodeToString(b[:]), base64.RawURLEncoding.EncodeToString(b[:])} {
			if _, err := workflowgroup.Group("acme", workflowgroup.Part{Type: "x", Value: text}); err == nil {
				missed++
			}
		}
	}
	require.Less(t, missed, 2*each/50, "of %d", 2*each)
}

func TestOrdinaryNamesAreNoCredentials(t *testing.T) {
	t.Parallel()
	commit := "8e5e7e5ab8b370d6c329ec480221332ada57f0ab"
	for _, p := range []workflowgroup.Part{
		{workflowgroup.Branch, "dependabot/npm_and_yarn/webpack-dev-server-5.76.0"},
		{workflowgroup.Branch, "gh-readonly-queue/main/pr-104-" + commit},
		{workflowgroup.Branch, "feature/PROJ-1234-Add-OAuth2-Login-For-The-New-Shop"},
		{workflowgroup.Branch, "revert-" + commit},
		{workflowgroup.Commit, commit},
		{workflowgroup.Digest, "sha256:" + strings.Repeat("0a1b2c3d", 8)},
		{workflowgroup.Component, "RefactorAuthenticationController2"},
		{workflowgroup.Component, "asiapacificsoutheast"},
		{workflowgroup.Environment, "preview-2026-12-01-customer-acceptance"},
		{workflowgroup.Project, "https://git.example/acme/shop"},
		{workflowgroup.Project, "ssh://git@git.example/acme/shop"},
		{"deployment", "01M8S6SQQCD2RVE4CGWWSDJ2M8"},
		{"ticket", "f47ac10b-58cc-4372-a567-0e02b2c3d479"},
		{"target", "ubuntu22-py3-x64-gcc12-cuda12"},
	} {
		_, err := workflowgroup.Group("acme", p)
		require.NoError(t, err, p.Value)
	}
}
