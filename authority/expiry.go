package authority

import (
	"crypto/x509"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/identity"
)

// staticCert is a certificate that only an operator renews.
type staticCert struct {
	field, file string
	metric      string // its name in the metric
	cert        *x509.Certificate
	remedy      string
	command     string // that replaces it
}

// loadServerCert returns the certificate that clients check.
func (t TLSConfig) loadServerCert() (staticCert, error) {
	pair, err := identity.LoadPair(t.Certificate, t.Key)
	return staticCert{
		field: "tls.certificate", file: t.Certificate, metric: "server", cert: pair.Leaf, command: "forgeyard-authority ca renew-server -c /etc/forgeyard/authority.yaml",
		remedy: "No client can connect. Replace it, for example with `forgeyard-authority ca renew-server`",
	}, err
}

// loadLongestValidCA returns the CA that is trusted for nodes the longest.
func (t TLSConfig) loadLongestValidCA() (staticCert, error) {
	out := staticCert{
		field: "tls.ca", file: t.CA, metric: "ca", command: "forgeyard-authority ca rotate -c /etc/forgeyard/authority.yaml",
		remedy: "No node can connect. Make another CA with `forgeyard-authority ca rotate`, then a server certificate with `forgeyard-authority ca renew-server`, and let the nodes join again",
	}
	trusted, err := identity.LoadCertificates(t.CA)
	for _, c := range trusted {
		if out.cert == nil || c.NotAfter.After(out.cert.NotAfter) {
			out.cert = c
		}
	}
	return out, err
}

// checkNotExpired returns an error when the certificate has expired at now.
func (l staticCert) checkNotExpired(now time.Time) error {
	if !hasExpired(l.cert, now) {
		return nil
	}
	return fmt.Errorf("%s expired on %s. %s", l.file, l.cert.NotAfter.UTC().Format(time.DateOnly), l.remedy)
}

func hasExpired(c *x509.Certificate, now time.Time) bool { return now.After(c.NotAfter) }

// monitorCertExpiry exports the remaining life of the server's certificate and of the CA as a
// metric, and logs a warning if one has expired.
func monitorCertExpiry(t TLSConfig, clk clock.Clock, reg prometheus.Registerer, log *zap.Logger) error {
	for _, load := range []func() (staticCert, error){t.loadServerCert, t.loadLongestValidCA} {
		l, err := load()
		if err != nil {
			return err
		}
		if err := l.checkNotExpired(clk.Now()); err != nil {
			log.Warn("a certificate has expired", zap.String("field", l.field), zap.Error(err))
		}
		gauge := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "forgeyard_certificate_expires_seconds", Help: "Seconds until a certificate of the authority expires; below 0: it has.",
			ConstLabels: prometheus.Labels{"certificate": l.metric},
		}, func() float64 { return l.cert.NotAfter.Sub(clk.Now()).Seconds() })
		if err := reg.Register(gauge); err != nil {
			return err
		}
	}
	return nil
}
