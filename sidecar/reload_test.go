package sidecar

import (
	"crypto/x509"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/leader"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// reload returns the warning of the status.
func (d *heldDevice) reload(change func(*Config)) string {
	change(&d.cfg)
	d.last.uplink = enrolledUplink{Uplink: uplink.New(uplink.Config{})}
	d.last.reloadAndReport(func() (Config, error) { return d.cfg, nil })
	if warning := d.last.reloadWarning.Load(); warning != nil {
		return *warning
	}
	return ""
}

// grant publishes a further lease.
func (d *heldDevice) grant(name string) node.Entry {
	of, err := scope.Parse("acme/device:" + name)
	require.NoError(d.t, err)
	later := d.last.clock.Boot().Add(time.Hour)
	e := node.Entry{Term: ownership.Term{
		Key:         ownership.NewKey(),
		Scope:       of,
		Lease:       "L-" + name,
		UID:         uint32(os.Getuid()),
		State:       ownership.Owned,
		UncertainAt: later,
		Deadline:    later,
	}}
	d.last.gate.Publish(e)
	return e
}

func forDevice(name, address, device string) ProviderConfig {
	return ProviderConfig{Name: name, URL: address, Scopes: []string{"acme/device:" + device}}
}

func TestReload_AFurtherLeaseCannotReachAMovedServerThroughItsJob(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	target := server.Listener.Addr().String()
	others := ProviderConfig{Name: "web", URL: "http://" + target + "/web", OwnAddress: true}
	for owner, want := range map[string]int{"b": http.StatusNotFound, "c": http.StatusForbidden} {
		d := newHeldDevice(t, withProviders())
		require.Empty(t, d.reload(withProviders(others, forDevice("db", "http://"+target+"/web/db", "b"))))
		job := d.grant("a")
		require.Empty(t, d.reload(withProviders(others, forDevice("db", "http://"+target+"/web/db", owner))))
		job.Job = &node.JobLeases{Held: []ownership.Key{job.Term.Key, d.grant("b").Term.Key}}
		d.last.gate.Publish(job)

		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		go func() { _ = d.last.proxy.Serve(t.Context(), listener) }()
		resp, err := http.Get((&url.URL{Scheme: "http", Host: listener.Addr().String(), Path: "/h/" + job.Term.Key.Secret() + "/web/db"}).String())
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, want, resp.StatusCode, owner)
	}
}

func TestReload_IsRememberedAtTheNextStart(t *testing.T) {
	t.Parallel()
	first, second := ProviderConfig{Name: "api", URL: "http://127.0.0.1:1"}, ProviderConfig{Name: "api", URL: "http://127.0.0.1:2"}
	d := newHeldDevice(t, withProviders(first))
	live := d.grant("a").Term
	require.NoError(t, d.last.cache.Apply(node.HoldRecord{Key: live.Key.Secret(), Scope: live.Scope, Lease: live.Lease, Epoch: 1}))
	require.Empty(t, d.reload(withProviders(second)))
	later := node.HoldRecord{Key: ownership.NewKey().Secret(), Scope: d.scope, Lease: "L2", Epoch: 2}
	require.NoError(t, d.last.cache.Apply(later))

	s := d.restart(withProviders(second))
	require.NoError(t, s.checkTarget(ownership.Term{Lease: "L2"}, "api"))
	require.ErrorContains(t, s.checkTarget(live, "api"), "its url has changed")
}

func TestReload_KeepsTheFormerCATrustedWhileALeaseNeedsIt(t *testing.T) {
	t.Parallel()
	d := newHeldDevice(t, withProviders())
	file := filepath.Join(t.TempDir(), "ca.pem")
	intercept := func(host string) {
		require.Empty(t, d.reload(func(c *Config) {
			c.Proxy.CAFile, c.Providers = file, []ProviderConfig{{Name: "api", URL: "https://" + host, Intercept: true}}
		}))
	}
	isTrusted := func(ca []byte) bool {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.True(t, x509.NewCertPool().AppendCertsFromPEM(text))
		return strings.Contains(string(text), string(ca))
	}
	intercept("one.example")
	key := d.grant("a").Term.Key
	former := d.last.findTables(key).interception.Certificate()
	intercept("two.example")
	intercept("three.example")
	require.True(t, isTrusted(former))
	require.True(t, isTrusted(d.last.findTables(ownership.Key{}).interception.Certificate()))

	d.last.gate.Forget(key)
	intercept("three.example")
	require.False(t, isTrusted(former))
}

func TestReload_LeavesALeaderItsProviders(t *testing.T) {
	t.Parallel()
	cluster := ProviderConfig{
		Name:    "k8s",
		URL:     "https://127.0.0.1:1",
		Profile: "kubernetes",
		Leader: &leader.Settings{
			Scope:       "acme/device:led",
			Lease:       "ns/name",
			Listen:      "127.0.0.1:16443",
			ProxyListen: "127.0.0.1:16444",
			Dir:         t.TempDir(),
		},
	}
	db := forDevice("db", "http://127.0.0.1:2", "led")
	d := newHeldDevice(t, withProviders(cluster, db))
	require.Empty(t, d.reload(withProviders(cluster, db, forDevice("other", "http://127.0.0.1:3", "a"))))
	require.Contains(t, d.reload(withProviders(cluster)), "need a restart: providers (for leaders)")
	require.Contains(t, d.reload(withProviders(cluster, forDevice("db", db.URL, "a"))), "the scope of a leader, so restart")
}
