package sidecar

import (
	"crypto"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/shared/transport/lookup/lookuptest"
	"github.com/forgeyard/concurrency/shared/transport/tunnel/tunneltest"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
)

func TestRun_DialsTheAuthorityDespiteSlowLookups(t *testing.T) {
	exectest.SkipIfShort(t)
	names := lookuptest.Start(t)
	names.SetDelay(6 * time.Second) // longer than a handshake may ever take
	authority, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer authority.Close()
	require.NoError(t, authority.SetDeadline(time.Now().Add(time.Minute)))
	runEnrolledSidecar(t, strings.Replace(authority.Addr().String(), "127.0.0.1", "authority.example", 1))

	first, err := authority.Accept()
	require.NoError(t, err, "the first lookup gets its time")
	names.Silence()
	require.NoError(t, first.Close())

	second, err := authority.Accept()
	require.NoError(t, err, "a later connection uses the last address")
	require.NoError(t, second.Close())
}

// runEnrolledSidecar runs a sidecar until the test ends.
func runEnrolledSidecar(t *testing.T, authority string) {
	dir, err := os.MkdirTemp("", "fy-lookup-") // a socket's path must be short
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	cfg := DefaultConfig()
	cfg.Node = "n1"
	cfg.DataDir = filepath.Join(dir, "data")
	cfg.Authority = AuthorityConfig{
		Addresses:       []string{authority},
		CAFile:          filepath.Join(dir, "ca.pem"),
		CertificateFile: filepath.Join(dir, "node.pem"),
		KeyFile:         filepath.Join(dir, "node.key"),
	}
	pki := tunneltest.NewPKI(t)
	own := pki.Node(t, identity.Node{Name: cfg.Node, Tenants: []string{"acme"}})
	require.NoError(t, identity.WriteRoots(cfg.Authority.CAFile, pki.CA.Roots()))
	require.NoError(t, identity.WritePair(cfg.Authority.CertificateFile, cfg.Authority.KeyFile, own.Certificate, own.PrivateKey.(crypto.Signer)))

	s, err := New(cfg, zap.NewNop())
	require.NoError(t, err)
	ended := make(chan error, 1)
	go func() { ended <- s.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-ended) })
}

func TestServeReloads_WarnsOfUnresolvedHosts(t *testing.T) {
	lookuptest.Start(t).Refuse()
	first := forDevice("console", "tcp://first.local:8002", "a")
	d := newHeldDevice(t, withProviders(first))
	core, log := observer.New(zap.WarnLevel)
	d.last.log = zap.New(core)
	d.last.uplink = enrolledUplink{Uplink: uplink.New(uplink.Config{})}
	ended := make(chan error, 1)
	go func() { ended <- d.last.serveReloads(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-ended) })
	awaitWarning := func(host string) {
		hasWarned := func() bool { return log.FilterMessageSnippet(host).FilterMessageSnippet("list its address").Len() > 0 }
		require.Eventually(t, hasWarned, time.Minute, time.Millisecond, host)
	}
	awaitWarning("first.local")

	next := d.cfg
	next.Providers = []ProviderConfig{first, forDevice("web", "http://second.local", "b")}
	d.last.reloads <- func() (Config, error) { return next, nil }
	awaitWarning("second.local")
}
