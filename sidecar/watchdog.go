package sidecar

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar/internal/process/watchdog"
)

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
		Name: "forgeyard_sidecar_kill_timer_works", Help: "1 if the kernel ends this sidecar when it is frozen, 0 if requests can then outlive their lease.",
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
