package authority

import (
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/authority/internal/auth/certs"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// certified returns a configuration whose server certificate ends after a day and
// whose CA ends later.
func certified(t *testing.T, made time.Time) (TLSConfig, *identity.CA) {
	t.Helper()
	dir := t.TempDir()
	ca, err := identity.NewCA(made, identity.DefaultTrustDomain)
	require.NoError(t, err)
	require.NoError(t, ca.Save(dir))
	c := TLSConfig{CA: filepath.Join(dir, "ca.pem"), Certificate: filepath.Join(dir, "server.pem"), Key: filepath.Join(dir, "server-key.pem")}
	hosts, err := setup.ParseHosts(nil)
	require.NoError(t, err)
	require.NoError(t, setup.WriteServer(ca, hosts, made, 24*time.Hour, c.Certificate, c.Key))
	return c, ca
}

func TestCheckFilesRefusesExpiredCertificates(t *testing.T) {
	t.Parallel()
	made := time.Now()
	c, ca := certified(t, made)
	cfg := Config{TLS: c}
	err := cfg.CheckFiles(made)
	require.NotContains(t, err.Error(), "tls.", "only the receipt key is missing")
	err = cfg.CheckFiles(made.Add(25 * time.Hour))
	require.ErrorContains(t, err, "tls.certificate: "+c.Certificate+" expired on ")
	require.NotContains(t, err.Error(), "tls.ca: ")
	end := ca.Certificate().NotAfter
	err = cfg.CheckFiles(end.Add(time.Second))
	require.ErrorContains(t, err, "tls.ca: "+c.CA+" expired on "+end.UTC().Format(time.DateOnly))

	next, err := ca.Follow(end)
	require.NoError(t, err)
	require.NoError(t, identity.WriteRoots(c.CA, next.Roots()))
	require.NotContains(t, cfg.CheckFiles(end.Add(time.Second)).Error(), "tls.ca: ", "the next CA is trusted too")
}

func TestTheStartWarnsOfExpiredCertificates(t *testing.T) {
	t.Parallel()
	for made, warnings := range map[time.Time]int{time.Now(): 0, time.Now().Add(-48 * time.Hour): 1, time.Now().AddDate(-50, 0, 0): 2} {
		c, _ := certified(t, made)
		core, logs := observer.New(zap.WarnLevel)
		inUse, err := certs.Load(certs.Config(c))
		require.NoError(t, err)
		require.NoError(t, inUse.MonitorExpiry(clock.System(), prometheus.NewRegistry(), zap.New(core)))
		require.Equal(t, warnings, logs.FilterMessage("a certificate has expired").Len())
	}
}

// reloadUntilMetric reloads, and returns the metrics when they have the line.
func (s *testSite) reloadUntilMetric(line string) (metrics string) {
	s.Reload(func() (Config, error) { return s.cfg, nil })
	eventually(s.t, func(t require.TestingT) {
		response, err := http.Get("http://" + s.at.Ops + "/metrics")
		require.NoError(t, err)
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		metrics = string(text)
		require.Contains(t, metrics, line)
	})
	return metrics
}

// requireServed connects to both listeners, by a name and by an address.
func (s *testSite) requireServed(want tls.Certificate) {
	for _, address := range []string{s.at.Nodes, s.at.OperatorAPI} {
		for _, host := range []string{"localhost", "127.0.0.1"} {
			eventually(s.t, func(t require.TestingT) {
				conn, err := tls.Dial("tcp", address, identity.ClientTLS(nil, s.tls.RootCAs, host))
				require.NoError(t, err)
				defer conn.Close()
				require.True(t, want.Leaf.Equal(conn.ConnectionState().PeerCertificates[0]), "%s as %s", address, host)
			})
		}
	}
	require.Equal(s.t, want.Leaf.NotAfter, s.listCertificates()[0].ExpiresAt)
}

func TestReload_ServesARenewedCertificateAndNoBrokenOne(t *testing.T) {
	t.Parallel()
	s := newTestSite(t, StoreSQLite, "").start()
	files := s.cfg.TLS
	ca, err := loadNodeCA(files)
	require.NoError(t, err)
	hosts, err := setup.ParseHosts([]string{"new.example", "localhost", "127.0.0.1"})
	require.NoError(t, err)
	require.NoError(t, setup.WriteServer(ca, hosts, time.Now(), 24*time.Hour, files.Certificate, files.Key))
	renewed, err := identity.LoadPair(files.Certificate, files.Key)
	require.NoError(t, err)
	const expiresInADay = `forgeyard_certificate_expires_seconds\{certificate="server"\} 8\d{4}\b`

	s.reloadUntilMetric(`reloads_total{part="certificate",result="applied"} 1`)
	s.requireServed(renewed)
	token, err := s.scopes.CreateJoinToken(s.admin, &pb.CreateJoinTokenRequest{Tenants: []string{"acme"}})
	require.NoError(t, err)
	require.Contains(t, token.GetEndpoint().GetHosts(), "new.example")

	require.NoError(t, os.Truncate(files.Certificate, 100))
	require.Regexp(t, expiresInADay, s.reloadUntilMetric(`forgeyard_rights_refused{part="certificate"} 1`))
	s.requireServed(renewed)
	require.Equal(t, 1, s.logs.FilterMessageSnippet("server certificate and key are invalid").Len())
}
