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

// The times between two polls of one site.
const (
	pollRetryInterval = time.Second // after a failed poll, or while this site has an open request for the other
	maxPollInterval   = 10 * time.Second
)

// checkpointInterval is the longest that a site's history stays unchanged while another site responds. The other
// site therefore notices when this one is restored from a snapshot that is older than that (S14).
const checkpointInterval = 5 * time.Minute

// peerPolls records this replica's last poll of each other site.
type peerPolls struct {
	mu     sync.Mutex
	bySite map[string]peerPoll

	historySerial uint64
	historySince  boottime.Instant // when this replica first saw that serial
}

type peerPoll struct {
	inFlight bool
	at       boottime.Instant
	serial   uint64 // of the state that was sent
	failure  string
	waits    map[domain.Pattern]string // by domain: why the other site has not responded to the request yet
	behind   bool                      // this site's copy of a domain is not complete, so poll again at once

	surveyed []string // the domain patterns that report covers
	report   *Report  // from the last response
}

func (t *peerPolls) forSite(site string) peerPoll {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.bySite[site]
}

// beginIfDue reports whether a poll is due, and notes that it is under way.
func (t *peerPolls) beginIfDue(site string, serial uint64, at boottime.Instant, every time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.bySite[site]
	if last.failure != "" {
		every = pollRetryInterval
	}
	isUpToDate := last.serial == serial && !last.behind && at.Sub(last.at) < every
	if last.inFlight || isUpToDate {
		return false
	}
	if t.bySite == nil {
		t.bySite = map[string]peerPoll{}
	}
	last.inFlight = true
	last.at = at
	last.serial = serial
	t.bySite[site] = last
	return true
}

// isCheckpointDue reports whether the history has had this serial for checkpointInterval.
func (t *peerPolls) isCheckpointDue(serial uint64, at boottime.Instant) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if serial != t.historySerial {
		t.historySerial, t.historySince = serial, at
	}
	return at.Sub(t.historySince) >= checkpointInterval
}

// finishPoll stores the result of a poll, and returns the failure of the previous poll, if any.
func (t *peerPolls) finishPoll(site, failure string, got Learnt) (before string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.bySite[site]
	before = last.failure
	last.inFlight = false
	last.failure = failure
	last.waits = got.Waits
	last.behind = got.Behind
	t.bySite[site] = last
	return before
}

// storeReport stores the report from a response, and the patterns that were asked for. Both may be nil.
func (t *peerPolls) storeReport(site string, asked *Survey, report *Report) {
	t.mu.Lock()
	defer t.mu.Unlock()
	last, known := t.bySite[site]
	if !known {
		return
	}
	last.report = report
	last.surveyed = nil
	if asked != nil {
		last.surveyed = asked.Patterns
	}
	t.bySite[site] = last
}

// Peers names the other sites, as this replica has read them last.
func (s *Service) Peers() []string {
	if m := s.cache.Map(); m != nil {
		return m.PeerNames()
	}
	return nil
}

// Wishes reports whether this site has an open request for another site. It uses the state that this
// replica read last.
func (s *Service) Wishes(site string) bool {
	m := s.cache.Map()
	return m != nil && m.Wishes(site)
}

// Talk polls another site if that is due: after a change, while a request is open, and
// periodically. Call it every domain.AttendEvery for each of Peers. It logs a failure, and the
// recovery.
func (s *Service) Talk(ctx context.Context, site string) {
	m := s.cache.Map()
	at := s.replica.Clock.Boot()
	if m == nil || !s.cache.Presence().In(at) {
		return
	}
	every := min(s.cfg.Live, maxPollInterval)
	if m.Wishes(site) {
		every = pollRetryInterval
	}
	peer, known := m.Peer(site)
	if !known {
		return
	}
	hasBegun := s.polls.beginIfDue(site, m.Serial, at, every)
	if !hasBegun {
		return
	}
	got, err := s.syncWithPeer(ctx, peer)
	if err == nil {
		s.metrics.questions.WithLabelValues("answered").Inc()
		previousFailure := s.polls.finishPoll(site, "", got)
		if previousFailure != "" {
			s.log.Info("a site responds again", zap.String("site", site))
		}
		s.checkpointIfDue(ctx, m.History.Serial(), at)
		return
	}
	s.metrics.questions.WithLabelValues("failed").Inc()
	previousFailure := s.polls.finishPoll(site, err.Error(), Learnt{})
	isExpected := errors.Is(err, domaincache.ErrWaits) || ctx.Err() == context.Canceled
	if previousFailure == "" && !isExpected {
		s.log.Warn("a site does not respond", zap.String("site", site), zap.Error(err))
	}
}

// checkpointIfDue stores a checkpoint, unless the history has gone on meanwhile.
func (s *Service) checkpointIfDue(ctx context.Context, serial uint64, at boottime.Instant) {
	if !s.polls.isCheckpointDue(serial, at) {
		return
	}
	_, err := s.changeState(ctx, func(state domain.State, f domain.Facts) (domain.Change, error) {
		if state.History.Serial() != serial {
			return domain.Change{State: state}, nil
		}
		return state.Checkpoint(f), nil
	})
	if err != nil && ctx.Err() == nil { // the next poll tries again
		s.log.Warn("store a checkpoint for the other sites", zap.Error(err))
	}
}
