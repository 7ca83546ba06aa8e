package sidecar

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/forgeyard/concurrency/shared/domain"
)

// newWrongSiteCounter returns the function that counts a connection to another site than authority.site.
func (s *Sidecar) newWrongSiteCounter() func(found string) {
	own := s.cfg.Authority.Site
	refused := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "forgeyard_sidecar_wrong_site_total",
		Help: "Connections that were given up because the authority is not of authority.site. found is its site, or empty if it names none.",
	}, []string{"site", "found"})
	s.reg.MustRegister(refused)
	refused.WithLabelValues(own, "")
	return func(found string) {
		if domain.CheckName(found) != nil {
			found = ""
		}
		refused.WithLabelValues(own, found).Inc()
	}
}
