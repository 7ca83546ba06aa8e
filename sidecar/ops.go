package sidecar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/telemetry"
	"github.com/forgeyard/concurrency/sidecar/internal/process/watchdog"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink/renewals"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

func (s *Sidecar) serveOps(ctx context.Context, l net.Listener) error {
	srv := &http.Server{Handler: telemetry.WithProfiles(telemetry.Handler(s.reg, s.checkReady), s.cfg.Profiling), ReadHeaderTimeout: 5 * time.Second}
	stopped := context.AfterFunc(ctx, func() { srv.Close() })
	defer stopped()
	if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve operators: %w", err)
	}
	return nil
}

// checkReady fails unless the journal and the disk work, and the authority has confirmed this node
// lately.
func (s *Sidecar) checkReady() error {
	if err := cmp.Or(s.journal.Err(), s.checkDiskSpace()); err != nil {
		return err
	}
	if st := s.keeper.Status(); st.State != "confirmed" {
		if st.Detail != "" {
			return fmt.Errorf("no connection to the authority: %s", st.Detail)
		}
		return fmt.Errorf("the session with the authority is %s", st.State)
	}
	return nil
}

// formatWarnings returns what operators must know about this sidecar, or an empty string.
func (s *Sidecar) formatWarnings() string {
	var all []string
	switch err := s.journal.Err(); {
	case errors.Is(err, journal.ErrFull):
		all = append(all, fmt.Sprintf("the disk of %s is full: every change is refused until there is space", s.cfg.DataDir))
	case err != nil:
		all = append(all, fmt.Sprintf("every change is refused until the sidecar is restarted: %v", err))
	default:
		if err := s.checkDiskSpace(); err != nil {
			all = append(all, err.Error())
		} else if s.health != nil && s.health.IsDiskFailing(s.clock.Boot()) {
			all = append(all, fmt.Sprintf("writes to %s fail or hang: jobs may not start until its disk is repaired", s.cfg.DataDir))
		}
	}
	if text := s.watchdogCheck.warningText(); text != "" {
		all = append(all, text)
	}
	if text := s.health.JobError(); text != "" {
		all = append(all, "the last confined job could not start: "+text)
	}
	if s.entrance.IsStopping() {
		all = append(all, "the sidecar stops as soon as nothing is in flight, and new jobs wait for its next process")
	}
	if text := s.reloadWarning.Load(); text != nil {
		all = append(all, *text)
	}
	return strings.Join(all, "; ")
}

// watchdogCheckTimeout is how long a busy machine may take to kill the test process.
const watchdogCheckTimeout = 30 * time.Second

// watchdogCheck is the result of TrySwitch.
type watchdogCheck struct{ warning atomic.Value }

// TrySwitch tests the watchdog: the kernel timer that ends a frozen sidecar. If it does not work, the
// log, the status and a metric say so. TrySwitch blocks until the result is known. The program
// must call watchdog.RunSelfTestChild when its argument is watchdog.SelfTestArgument.
func (s *Sidecar) TrySwitch(ctx context.Context) {
	err := watchdog.SelfTest(ctx, watchdogCheckTimeout)
	if ctx.Err() != nil {
		return
	}
	works := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "forgeyard_sidecar_kill_timer_works",
		Help: "1 if the kernel kills this sidecar when it is frozen. At 0, requests can outlive their lease.",
	})
	s.reg.MustRegister(works)
	if err == nil {
		works.Set(1)
		return
	}
	s.watchdogCheck.warning.Store("if this sidecar is frozen, its requests can outlive their lease: " + err.Error())
	s.log.Error("the kernel does not end this sidecar when it is frozen, and its requests can then outlive their lease", zap.String("node", s.cfg.Node), zap.Error(err))
}

// warningText is empty if the watchdog works.
func (t *watchdogCheck) warningText() string {
	text, _ := t.warning.Load().(string)
	return text
}

func (s *Sidecar) newRenewalMonitor() *renewals.Monitor {
	host, _ := os.Hostname() // for users only, so it may be missing
	return renewals.New(renewals.Config{
		Place:        s.cfg.Place,
		Host:         host,
		Budget:       s.cfg.sessionBudget(),
		Log:          s.log.With(zap.String("node", s.cfg.Node)),
		Metrics:      s.reg,
		RestartCause: s.restartCause,
	}, s.clock.Boot())
}

// registerStartTime exports the name of the node, which the alerts about a sidecar look up.
func (s *Sidecar) registerStartTime() {
	started := prometheus.NewGauge(prometheus.GaugeOpts{
		Name:        "forgeyard_sidecar_start_timestamp_seconds",
		Help:        "When this sidecar started. `node` is the name that commands such as `forgeyard leases --node` take.",
		ConstLabels: prometheus.Labels{"node": s.cfg.Node},
	})
	started.Set(float64(s.clock.Now().Unix()))
	s.reg.MustRegister(started)
}

// newWrongSiteCounter returns the function that counts a connection to another site than authority.site.
func (s *Sidecar) newWrongSiteCounter() func(found string) {
	own := s.cfg.Authority.Site
	refused := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "forgeyard_sidecar_wrong_site_total",
		Help: "Connections that were closed because the authority belongs to the site `found`, and not to the configured `site`.",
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
