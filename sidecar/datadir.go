package sidecar

import (
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

func (s *Sidecar) openCacheAndJournal() error {
	var damage cache.Damage
	var err error
	if s.cache, damage, err = cache.Open(cache.Config{Dir: s.cfg.DataDir, Now: s.clock.Now(), OnLog: s.newCacheLogReporter()}); err != nil {
		return err
	}
	if damage.SetAside != "" {
		s.log.Error("cache was damaged: set aside, starting with nothing", zap.String("file", damage.SetAside), zap.Error(damage.Cause))
	}
	if s.journal, err = journal.Open(journal.Config{Path: filepath.Join(s.cfg.DataDir, "journal.db"), Clock: s.clock, Log: s.log}); err != nil {
		return err
	}
	if d := s.journal.Damage(); d.Cause != nil {
		s.log.Error("journal was damaged: set aside; what it knew of open effects is lost", zap.String("file", d.SetAside), zap.Error(d.Cause))
	}
	return nil
}

// newCacheLogReporter returns the function that reports when the cache loses its log, and has one again.
func (s *Sidecar) newCacheLogReporter() func(error) {
	works := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "forgeyard_sidecar_cache_log_works", Help: "1 if the cache has its log, 0 if each write goes to the file, which is slower.",
	})
	s.reg.MustRegister(works)
	failed := false
	return func(problem error) {
		switch {
		case problem != nil && !failed:
			s.log.Warn("the cache cannot write its log, so acquires and releases are slower; it tries again with each heartbeat", zap.Error(problem))
		case problem == nil && failed:
			s.log.Info("the cache writes its log again")
		}
		if failed = problem != nil; failed {
			works.Set(0)
		} else {
			works.Set(1)
		}
	}
}
