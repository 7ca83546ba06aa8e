package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar"
)

func TestWarnOfWidePatterns(t *testing.T) {
	t.Parallel()
	prod := []string{"acme/environment:prod*"}
	listed := []sidecar.ProviderConfig{
		{Name: "api", URL: "https://api.example.com/v1", Scopes: prod},
		{Name: "ssh", URL: "tcp://{name}.example.com:22", Scopes: prod},
		{Name: "engine", URL: "unix:///run/docker.sock", Scopes: prod},
		{Name: "mirror", URL: "connect://deb.example.com:443"},
	}
	for _, c := range []struct {
		url    string
		scopes []string
		want   string
	}{
		{"connect://*", nil, "than api, ssh. "},
		{"connect://*", []string{"acme/environment:*"}, "than api, ssh. "},
		{"connect://*:443", nil, "than api. "},
		{"connect://*:22", nil, "than ssh. "},
		{"connect://*:80", nil, "^$"},
		{"connect://*.example.com:443", nil, "than api. "},
		{"connect://*.example.org:443", nil, "^$"},
		{"connect://*", []string{"acme/environment:prod-eu"}, "^$"},
	} {
		var said strings.Builder
		warnOfWidePatterns(&said, append([]sidecar.ProviderConfig{{Name: "all", URL: c.url, Scopes: c.scopes}}, listed...))
		require.Regexp(t, c.want, said.String(), "%+v", c)
	}
}

func TestWarnOfWidePatterns_NamesTheFencedHostsOfAReadOnlyOne(t *testing.T) {
	t.Parallel()
	var said strings.Builder
	warnOfWidePatterns(&said, []sidecar.ProviderConfig{
		{Name: "all", URL: "connect://*", ReadOnly: true},
		{Name: "api", URL: "https://api.example.com"},
		{Name: "mirror", URL: "connect://deb.example.com:443", ReadOnly: true},
	})
	require.Contains(t, said.String(), "provider all is read_only, and covers api. ")
}
