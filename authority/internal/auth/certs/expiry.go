package certs

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// Static is a certificate that only an operator renews.
type Static struct {
	Field     string // its key in the configuration
	ExpiresAt time.Time
	Command   string // that replaces it
	Err       error  // it could not be read. ExpiresAt is zero then
	// IsReloadable is true if a reload reads the file again. Otherwise only a restart does.
	IsReloadable bool

	file   string
	metric string // its name in the metric
	remedy string
}

// LoadStatic returns the certificate that clients check, and the CA that is trusted for nodes the longest.
func LoadStatic(c Config) []Static { return []Static{loadServer(c), loadLongestValidCA(c)} }

func describeServer(file string) Static {
	return Static{
		Field:        "tls.certificate",
		Command:      "forgeyard-authority ca renew-server",
		IsReloadable: true,
		file:         file,
		metric:       "server",
		remedy:       "No client can connect. Replace it, for example with `forgeyard-authority ca renew-server`",
	}
}

func loadServer(c Config) Static {
	out := describeServer(c.Certificate)
	pair, err := identity.LoadPair(c.Certificate, c.Key)
	if err != nil {
		out.Err = err
		return out
	}
	out.ExpiresAt = pair.Leaf.NotAfter
	return out
}

func loadLongestValidCA(c Config) Static {
	out := Static{
		Field:   "tls.ca",
		Command: "forgeyard-authority ca rotate",
		file:    c.CA,
		metric:  "ca",
		remedy: "No node can connect. Make another CA with `forgeyard-authority ca rotate`, " +
			"then a server certificate with `forgeyard-authority ca renew-server`, and let the nodes join again",
	}
	trusted, err := identity.LoadCertificates(c.CA)
	if err != nil {
		out.Err = err
		return out
	}
	for _, ca := range trusted {
		if ca.NotAfter.After(out.ExpiresAt) {
			out.ExpiresAt = ca.NotAfter
		}
	}
	return out
}

// Check returns an error if the certificate could not be read, or has expired at now.
func (s Static) Check(now time.Time) error {
	if s.Err != nil {
		return s.Err
	}
	if !now.After(s.ExpiresAt) {
		return nil
	}
	return fmt.Errorf("%s expired on %s. %s", s.file, s.ExpiresAt.UTC().Format(time.DateOnly), s.remedy)
}

// MonitorExpiry exports the remaining life of the server's certificate and of the CA as a
// metric, and logs a warning if one has expired.
func (u *InUse) MonitorExpiry(clk clock.Clock, reg prometheus.Registerer, log *zap.Logger) error {
	for i, cert := range u.ListStatic() {
		if err := cert.Check(clk.Now()); err != nil {
			log.Warn("a certificate has expired", zap.String("field", cert.Field), zap.Error(err))
		}
		gauge := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name:        "forgeyard_certificate_expires_seconds",
			Help:        "Time until the certificate `server` or `ca` expires. Negative after that.",
			ConstLabels: prometheus.Labels{"certificate": cert.metric},
		}, func() float64 { return u.ListStatic()[i].ExpiresAt.Sub(clk.Now()).Seconds() })
		if err := reg.Register(gauge); err != nil {
			return err
		}
	}
	return nil
}
