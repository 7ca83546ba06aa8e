package sidecar_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar"
)

func config(t *testing.T, providers ...sidecar.ProviderConfig) sidecar.Config {
	t.Helper()
	dir := t.TempDir()
	c := sidecar.DefaultConfig()
	c.Node = "n1"
	c.DataDir = filepath.Join(dir, "data")
	c.Providers = providers
	c.Authority = sidecar.AuthorityConfig{Addresses: []string{"127.0.0.1:1"}, CAFile: "ca", CertificateFile: "cert", KeyFile: "key"}
	c.Proxy.CAFile = filepath.Join(dir, "ca.pem")
	return c
}

// TestClientsFindWhomToTrust: the certificate is written where the configuration
// says, for all to read.
func TestClientsFindWhomToTrust(t *testing.T) {
	t.Parallel()
	c := config(t, sidecar.ProviderConfig{Name: "github", URL: "https://api.github.com", Aliases: []string{"https://uploads.github.com"}, Profile: "github", Intercept: true, OwnAddress: true},
		sidecar.ProviderConfig{Name: "web", URL: "connect://*.example.com:443", Networks: []string{"203.0.113.0/24"}})
	s, err := sidecar.New(c, zap.NewNop())
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	stop()
	require.Error(t, s.Run(ctx), "there is no authority; it closes what New opened")
	info, err := os.Stat(c.Proxy.CAFile)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o644), info.Mode())
}

func TestWhatAProviderCannotBeIsRefused(t *testing.T) {
	t.Parallel()
	for want, p := range map[string]sidecar.ProviderConfig{
		`aliases[0] "ftp://a": must be http:// or https://`:                                              {URL: "https://a", Aliases: []string{"ftp://a"}},
		`[0].intercept: is for https:// providers`:                                                       {URL: "http://a", Intercept: true},
		`[0].networks[0]: "10.0.0.0": must read address/bits`:                                            {URL: "connect://a:443", Networks: []string{"10.0.0.0"}},
		`[0].networks: ["10.0.0.0/8"]: are for connect:// providers`:                                     {URL: "https://a", Networks: []string{"10.0.0.0/8"}},
		`own_address, own_socket, intercept, fencing_signature and ca_file are for http:// and https://`: {URL: "tcp://a:1", OwnAddress: true},
		`reuse_within 6s: must be from 0s (off) to 5s`:                                                   {URL: "https://a", ReuseWithin: 6 * time.Second},
		`reuse_within -1s: must be from 0s (off) to 5s`:                                                  {URL: "https://a", ReuseWithin: -time.Second},
		`[0].reuse_within: 1s: is for http:// and https:// providers`:                                    {URL: "tcp://a:1", ReuseWithin: time.Second},
		`[0].own_socket: and own_address: a hold has one of them`:                                        {URL: "https://a", OwnAddress: true, OwnSocket: true},
		`url "connect://A:443": must read connect://host:port or connect://*.domain:port`:                {URL: "connect://A:443"},
	} {
		p.Name = "p"
		require.ErrorContains(t, config(t, p).Validate(), want)
	}
	c := config(t, sidecar.ProviderConfig{Name: "p", URL: "https://a", Intercept: true})
	c.Proxy.CAFile = ""
	require.ErrorContains(t, c.Validate(), "needs proxy.ca_file")
}

// TestProvidersOfOneScopeHaveVariablesOfTheirOwn: otherwise a command would call one of two services.
func TestTheErrorForAWrongProxyShowsNoPassword(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"proxy.test:3128:ci:hunter2", "http://ci:hunter2", "ci:hunter2://x@proxy.test"} {
		err := config(t, sidecar.ProviderConfig{Name: "p", URL: "https://a", Proxy: value}).Validate()

		require.ErrorContains(t, err, "[0].proxy: must")
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestProvidersOfOneScopeHaveVariablesOfTheirOwn(t *testing.T) {
	t.Parallel()
	prod, test := []string{"acme/environment:prod"}, []string{"acme/environment:test"}
	for name, c := range map[string]struct {
		former, latter sidecar.ProviderConfig
		variable       string
	}{
		"punctuation":          {sidecar.ProviderConfig{Name: "a-b", URL: "http://x"}, sidecar.ProviderConfig{Name: "a.b", URL: "http://y"}, "FORGEYARD_URL_A_B"},
		"capitals":             {sidecar.ProviderConfig{Name: "a", URL: "http://x"}, sidecar.ProviderConfig{Name: "A", URL: "http://y", Scopes: prod}, "FORGEYARD_URL_A"},
		"address":              {sidecar.ProviderConfig{Name: "a", URL: "tcp://x:1"}, sidecar.ProviderConfig{Name: "A", URL: "http://y", OwnAddress: true}, "FORGEYARD_ADDR_A"},
		"URL and address":      {sidecar.ProviderConfig{Name: "a", URL: "tcp://x:1"}, sidecar.ProviderConfig{Name: "A", URL: "http://y"}, ""},
		"shared proxy address": {sidecar.ProviderConfig{Name: "a", URL: "connect://x:1"}, sidecar.ProviderConfig{Name: "A", URL: "connect://y:1"}, ""},
		"other scopes":         {sidecar.ProviderConfig{Name: "a", URL: "http://x", Scopes: test}, sidecar.ProviderConfig{Name: "A", URL: "http://y", Scopes: prod}, ""},
	} {
		err := config(t, c.former, c.latter).Validate()
		if c.variable == "" {
			require.NoError(t, err, name)
			continue
		}
		require.ErrorContains(t, err, fmt.Sprintf("[1].name: %q: must be changed, because provider %q has the same variable %s", c.latter.Name, c.former.Name, c.variable), name)
	}
}

func TestAPlaceholderThatIsNotReplacedIsReportedAndStopsNoSidecar(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{
		"tcp://{slot}.lab:5555":           `providers[0].url: "tcp://{slot}.lab:5555": {slot} is not replaced`,
		"unix:///dev/{labels.Tty}":        "{labels.Tty} is not replaced",
		"https://lab.example/{name}/boot": "only tcp:// and unix:// providers have placeholders",
	} {
		c := config(t, sidecar.ProviderConfig{Name: "board", URL: url, Scopes: []string{"acme/device:*"}})
		c.DataDir = "/var/lib/forgeyard"
		require.NoError(t, c.Validate())
		require.ErrorContains(t, c.CheckIneffective(), want)
	}
	require.NoError(t, config(t, sidecar.ProviderConfig{Name: "board", URL: "tcp://{name}:{labels.port}"}).CheckIneffective())
}

func TestRawProvidersWithSeparateScopesCanShareAName(t *testing.T) {
	t.Parallel()
	console := func(url, scopes string) sidecar.ProviderConfig {
		return sidecar.ProviderConfig{Name: "console", URL: url, Scopes: []string{scopes}}
	}
	first := console("tcp://lab:4001", "acme/device:a")
	require.NoError(t, config(t, first, console("tcp://lab:4002", "acme/device:b")).Validate())
	require.ErrorContains(t, config(t, first, console("tcp://lab:4002", "acme/device:*")).Validate(), "is given twice")
	require.ErrorContains(t, config(t, first, console("https://lab", "acme/device:b")).Validate(), "is given twice")
}
