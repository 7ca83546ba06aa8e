package sidecar

import (
	"os"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar/internal/uplink/renewals"
)

func (s *Sidecar) newRenewalMonitor() *renewals.Monitor {
	host, _ := os.Hostname() // for users only, so it may be missing
	return renewals.New(renewals.Config{
		Place: s.cfg.Place, Host: host, Budget: s.cfg.sessionBudget(), Log: s.log.With(zap.String("node", s.cfg.Node)), Metrics: s.reg,
	}, s.clock.Boot())
}
