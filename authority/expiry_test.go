package authority

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/authority/internal/auth/certs"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/identity"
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
		require.NoError(t, certs.MonitorExpiry(certs.Config(c), clock.System(), prometheus.NewRegistry(), zap.New(core)))
		require.Equal(t, warnings, logs.FilterMessage("a certificate has expired").Len())
	}
}
