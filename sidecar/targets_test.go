package sidecar

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// heldDevice is a data directory with one stored hold.
type heldDevice struct {
	t     *testing.T
	cfg   Config
	key   ownership.Key
	scope scope.Scope
	last  *Sidecar
}

func newHeldDevice(t *testing.T, configure func(*Config)) *heldDevice {
	d := &heldDevice{t: t, cfg: DefaultConfig(), key: ownership.NewKey()}
	d.cfg.Node, d.cfg.DataDir = "n1", filepath.Join(t.TempDir(), "data")
	d.cfg.Authority = AuthorityConfig{Addresses: []string{"127.0.0.1:1"}, CAFile: "ca", CertificateFile: "cert", KeyFile: "key"}
	var err error
	d.scope, err = scope.Parse("acme/device:rack-1")
	require.NoError(t, err)
	boot, err := clock.BootID()
	require.NoError(t, err)
	session := node.SessionRecord{ID: "S1", Nonce: "nonce", BootID: boot, TTL: time.Hour, ConfirmedAt: clock.System().Boot()}
	hold := node.HoldRecord{Key: d.key.Secret(), Scope: d.scope, Lease: "L1", Epoch: 1}
	require.NoError(t, d.restart(configure).cache.Apply(session, hold))
	t.Cleanup(func() { d.last.close() })
	return d
}

func (d *heldDevice) restart(change func(*Config)) *Sidecar {
	if d.last != nil {
		d.last.close()
	}
	change(&d.cfg)
	var err error
	d.last, err = New(d.cfg, zap.NewNop())
	require.NoError(d.t, err)
	return d.last
}

func withProviders(providers ...ProviderConfig) func(*Config) {
	return func(c *Config) { c.Providers = providers }
}

func withHook(script string) func(*Config) {
	return func(c *Config) {
		c.Cleaning = []CleaningConfig{{Match: "acme/device:*", Command: []string{"/bin/sh", "-c", script}, Timeout: time.Minute}}
	}
}

func TestRestart_ALeaseCannotUseAProviderWithAnotherURL(t *testing.T) {
	t.Parallel()
	first, second := ProviderConfig{Name: "api", URL: "http://127.0.0.1:1"}, ProviderConfig{Name: "api", URL: "http://127.0.0.1:2"}
	added, moved := ProviderConfig{Name: "new", URL: "http://127.0.0.1:3"}, ProviderConfig{Name: "new", URL: "http://127.0.0.1:4"}
	d := newHeldDevice(t, withProviders(first))
	held := ownership.Term{Lease: "L1"}

	s := d.restart(withProviders(second, added))
	require.ErrorContains(t, s.checkTarget(held, "api"), "its url has changed")
	require.NoError(t, s.checkTarget(held, "new"))
	require.NoError(t, s.checkTarget(ownership.Term{Lease: "L2"}, "api"), "a later lease")

	s = d.restart(withProviders(second, moved))
	require.Error(t, s.checkTarget(held, "api"), "a second restart forgets nothing")
	require.Error(t, s.checkTarget(held, "new"))

	s = d.restart(withProviders(first))
	require.NoError(t, s.checkTarget(held, "api"), "the change is undone")
}

func TestRestart_TheProxyAndTheForwarderRejectAChangedProvider(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	same := ProviderConfig{Name: "adb", URL: "tcp://" + server.Listener.Addr().String()}
	d := newHeldDevice(t, withProviders(same, ProviderConfig{Name: "console", URL: "tcp://127.0.0.1:1"}, ProviderConfig{Name: "api", URL: "http://127.0.0.1:1"}))
	s := d.restart(withProviders(same, ProviderConfig{Name: "console", URL: same.URL}, ProviderConfig{Name: "api", URL: server.URL}))
	ended, end := context.WithCancel(t.Context())
	end()
	defer func() { require.NoError(t, s.forward.Serve(ended)) }() // closes the listeners

	addresses := s.forward.Addresses(d.key)
	require.Contains(t, addresses, "adb")
	require.NotContains(t, addresses, "console")

	front := httptest.NewServer(s.proxy)
	defer front.Close()
	response, err := front.Client().Get(front.URL + "/h/" + d.key.Secret() + "/api/prod")
	require.NoError(t, err)
	defer response.Body.Close()
	require.Equal(t, http.StatusForbidden, response.StatusCode)
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Contains(t, string(body), "its url has changed")
}

// Promise: If a sidecar restarts with another configuration, a running lease keeps its former reset hook, and cannot
// write to a provider whose URL has changed.
// Limit: A reset under a new lease runs the new hook.
func TestRestart_ALeaseKeepsItsResetHook(t *testing.T) {
	t.Parallel()
	d := newHeldDevice(t, withHook("reset rack-1"))
	d.restart(withHook("reset rack-2"))
	s := d.restart(func(c *Config) { c.Cleaning = nil })
	require.True(t, s.resetHooks.Cleans(d.scope))
	hook, _ := s.findFormerHook(d.scope)
	require.Equal(t, "reset rack-1", hook.Command[2])

	s.gate.Forget(d.key)
	require.False(t, s.resetHooks.Cleans(d.scope), "the next lease has the present configuration")
}
