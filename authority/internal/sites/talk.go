package sites

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/domain"
)

// The times between two questions to one site.
const (
	askAgain   = time.Second // after one that failed, or while a wish is open
	askAtLeast = 10 * time.Second
)

// talks is how the questions of this replica have gone.
type talks struct {
	mu     sync.Mutex
	bySite map[string]talk
}

type talk struct {
	asking  bool
	at      boottime.Instant
	serial  uint64 // of the state that was sent
	failure string
	waits   map[domain.Pattern]string

	surveyed []string // the patterns of report
	report   *Report  // in the last answer
}

func (t *talks) of(site string) talk {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.bySite[site]
}

// begin reports whether a question is due, and notes that it is under way.
func (t *talks) begin(site string, serial uint64, at boottime.Instant, every time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.bySite[site]
	if last.failure != "" {
		every = askAgain
	}
	if last.asking || (last.serial == serial && at.Sub(last.at) < every) {
		return false
	}
	if t.bySite == nil {
		t.bySite = map[string]talk{}
	}
	last.asking, last.at, last.serial = true, at, serial
	t.bySite[site] = last
	return true
}

// end stores the result of a question, and returns the failure before it.
func (t *talks) end(site, failure string, waits map[domain.Pattern]string) (before string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.bySite[site]
	before, last.asking, last.failure, last.waits = last.failure, false, failure, waits
	t.bySite[site] = last
	return before
}

// told stores the report of an answer. Survey and report may be nil.
func (t *talks) told(site string, asked *Survey, report *Report) {
	t.mu.Lock()
	defer t.mu.Unlock()
	last, known := t.bySite[site]
	if last.surveyed, last.report = nil, report; asked != nil {
		last.surveyed = asked.Patterns
	}
	if known {
		t.bySite[site] = last
	}
}

// Peers names the other sites, as this replica has read them last.
func (s *Service) Peers() []string {
	if m := s.cache.Map(); m != nil {
		return m.PeerNames()
	}
	return nil
}

// Wishes reports whether a question to another site is open, as this replica has read the state last.
func (s *Service) Wishes(site string) bool {
	m := s.cache.Map()
	return m != nil && m.Wishes(site)
}

// Talk asks another site if that is due: after a change, while a wish is open, and now and then. Call
// it every domain.AttendEvery for each of Peers. It logs a failure, and the end of it.
func (s *Service) Talk(ctx context.Context, site string) {
	m, at := s.cache.Map(), s.replica.Clock.Boot()
	if m == nil || !s.cache.Presence().In(at) {
		return
	}
	every := min(s.cfg.Live, askAtLeast)
	if m.Wishes(site) {
		every = askAgain
	}
	peer, known := m.Peer(site)
	if !known || !s.talks.begin(site, m.Serial, at, every) {
		return
	}
	got, err := s.exchange(ctx, peer)
	if err == nil {
		s.metrics.questions.WithLabelValues("answered").Inc()
		if s.talks.end(site, "", got.Waits) != "" {
			s.log.Info("a site answers again", zap.String("site", site))
		}
		return
	}
	s.metrics.questions.WithLabelValues("failed").Inc()
	if s.talks.end(site, err.Error(), nil) == "" && !errors.Is(err, domaincache.ErrWaits) && ctx.Err() != context.Canceled {
		s.log.Warn("a site does not answer", zap.String("site", site), zap.Error(err))
	}
}
