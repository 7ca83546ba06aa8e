package sites

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
)

// DefaultDownFor is how long a site must have been down before a takeover, so that none of its replicas still
// grants (S8).
const DefaultDownFor = time.Minute

// Config of a Service.
type Config struct {
	Name        string // the name of this site; if it is empty, every operation is refused
	Credentials domain.Credentials
	Link        Link
	// Reach checks that requests through Link would reach a site. That can fail although the site's
	// domain.Card could be fetched. It may be nil.
	Reach func(context.Context, domain.Peer) error

	Live    time.Duration // how long a replica counts as live after its last commit; also the interval between routine polls
	DownFor time.Duration // 0: DefaultDownFor
}

// Service is the part of one replica that deals with other sites. It is safe for concurrent use.
type Service struct {
	cfg     Config
	core    *coordinator.Core
	replica coordinator.Config
	cache   *domaincache.Cache
	log     *zap.Logger
	metrics *metrics

	timers  conditionTimers // used only by Tend
	polls   peerPolls
	changed chan struct{} // wakes Run
}

// New returns the service of the replica of core. It starts nothing.
func New(core *coordinator.Core, cfg Config) *Service {
	cfg.DownFor = cmp.Or(cfg.DownFor, DefaultDownFor)
	r := core.Config()
	s := &Service{
		cfg:     cfg,
		core:    core,
		replica: r,
		cache:   r.Engine.Domains(),
		log:     r.Log.Named("sites"),
		changed: make(chan struct{}, 1),
	}
	s.metrics = newMetrics(s)
	return s
}

// Name returns the name of this site; empty: it has none.
func (s *Service) Name() string { return s.cfg.Name }

// Check fails if the store belongs to a site of another name. Call it after the engine has started.
func (s *Service) Check(ctx context.Context) error {
	r, err := s.cache.Read(ctx)
	if err != nil {
		return err
	}
	return s.checkStoredName(cmp.Or(r.State.Site, r.NewestSeen.Site))
}

// CheckStore is like Check, but is called before the engine starts. A start of the engine can raise the
// generation, and a replica with the wrong name must not do that at each restart. CheckStore writes no
// restore marker, because the engine has not checked for a restore yet.
func (s *Service) CheckStore(ctx context.Context) error {
	r, err := s.replica.Store.ReadSites(ctx)
	if err != nil {
		return fmt.Errorf("read sites: %w", err)
	}
	return s.checkStoredName(r.State.Site)
}

func (s *Service) checkStoredName(stored string) error {
	if stored != "" && stored != s.cfg.Name {
		return fmt.Errorf("site.name %q: must be %q, because the database belongs to that site", s.cfg.Name, stored)
	}
	return nil
}

// readRecords reads the stored sites. It fails unless the store has the identity and generation
// that the engine knows.
func (s *Service) readRecords(ctx context.Context) (domaincache.Records, error) {
	r, err := s.cache.Read(ctx)
	h := s.replica.Engine.History()
	differsFromEngine := err == nil && (r.Generation != h.Generation || r.Identity != h.Identity)
	if errors.Is(err, store.ErrBehind) || differsFromEngine {
		renewErr := s.replica.Engine.Renew(ctx)
		return r, cmp.Or(renewErr, store.ErrSitesChanged)
	}
	return r, err
}

// readTrustedRecords returns records that are safe to decide on. It fails while the replica does not know
// whether its site was down. It tests that before it reads, so that the records already show every return
// of the site from an outage (S4).
func (s *Service) readTrustedRecords(ctx context.Context) (domaincache.Records, error) {
	if s.cfg.Name == "" {
		return domaincache.Records{}, domain.Refuse(domain.NoSites,
			"this authority is no site; set site.name and site.key_file in its configuration")
	}
	knowsIfSiteWasDown := s.cache.Presence().In(s.replica.Clock.Boot())
	r, err := s.readRecords(ctx)
	if err == nil && (!knowsIfSiteWasDown || r.Stale()) {
		err = fmt.Errorf("%w: this replica of %s does not know yet whether its site was down", domaincache.ErrWaits, s.cfg.Name)
	}
	return r, err
}

func (s *Service) buildFacts(r domaincache.Records) domain.Facts {
	return domain.Facts{
		Now:        r.Now.UTC(),
		Nonce:      s.replica.NewID(),
		Generation: r.Generation,
		DataLossAt: r.DataLossAt,
		Pausing:    r.Pausing,
		Silence:    max(r.Longest, s.replica.MaxTTL+s.replica.Policies.LongestDelay()),
	}
}

// rule computes a change of the state. It is a function of package domain, bound to the arguments of one request.
type rule func(domain.State, domain.Facts) (domain.Change, error)

// maxChangeAttempts bounds the attempts of one change that conflicts with others.
const maxChangeAttempts = 5

// changeState runs a rule on the present state, and stores the result.
func (s *Service) changeState(ctx context.Context, decide rule) (state domain.State, err error) {
	for range maxChangeAttempts {
		var r domaincache.Records
		r, err = s.readTrustedRecords(ctx)
		if err == nil {
			state, err = s.applyRule(ctx, r, decide)
		}
		if !errors.Is(err, store.ErrConflict) {
			break
		}
	}
	return state, err
}

// applyRule runs a rule on a state that was read. It fails with store.ErrConflict if that has changed since.
func (s *Service) applyRule(ctx context.Context, r domaincache.Records, decide rule) (domain.State, error) {
	f := s.buildFacts(r)
	ch, err := decide(r.State, f)
	if err != nil {
		return domain.State{}, err
	}
	if ch.Changed {
		if err := s.saveChange(ctx, r, f, ch); err != nil {
			return domain.State{}, err
		}
	}
	for _, e := range ch.Events {
		s.recordEvent(e)
	}
	return ch.State, nil
}

func (s *Service) saveChange(ctx context.Context, r domaincache.Records, f domain.Facts, ch domain.Change) error {
	c := store.SiteChange{Read: r.ReplicaStatus, Version: f.Nonce, State: ch.State}
	for _, e := range ch.Events {
		c.Audit = append(c.Audit, eventToAuditLine(f.Now, e))
	}
	if err := s.replica.Store.SaveSites(ctx, c); err != nil {
		return fmt.Errorf("save sites: %w", err)
	}
	s.cache.RecordSeen(ch.State)
	if _, err := s.cache.Read(ctx); err != nil {
		return err
	}
	// If the only event is that the site came back, no queue has changed. The replica then skips the
	// recheck, because it has only domain.InFor to confirm its presence (see domaincache.Presence).
	hasStoppedWaiting := r.State.Unheard != "" && ch.State.Unheard == ""
	hasOtherEvents := slices.ContainsFunc(ch.Events, func(e domain.Event) bool { return e.Action != domain.CameBack })
	if hasStoppedWaiting || hasOtherEvents {
		s.core.RecheckQueues()
	}
	signalNonBlocking(s.changed)
	return nil
}

// eventToAuditLine converts an event.
func eventToAuditLine(at time.Time, e domain.Event) lease.Audit {
	line := lease.Audit{
		At:     at.Truncate(time.Microsecond),
		Actor:  cmp.Or(e.By, lease.Authority),
		Action: string(e.Action),
		Scope:  auditSubject(e.Pattern),
		Reason: e.Detail,
	}
	if e.Pattern == domain.Rest {
		line.Reason = "domain *: " + e.Detail
	}
	return line
}

func (s *Service) recordEvent(e domain.Event) {
	s.metrics.events.WithLabelValues(string(e.Action)).Inc()
	if e.Action == domain.Tied {
		s.cache.RecordTie(e.Pattern)
	}
	level := zap.InfoLevel
	isAlarming := slices.Contains([]domain.Action{domain.GivenUp, domain.Lost, domain.Tied, domain.PutBack, domain.Defended}, e.Action)
	if e.By != "" || isAlarming {
		level = zap.WarnLevel
	}
	s.log.Log(level, string(e.Action),
		zap.String("domain", string(e.Pattern)), zap.String("actor", cmp.Or(e.By, lease.Authority)), zap.String("detail", e.Detail))
}

const (
	roundTimeout = 30 * time.Second
	leaveTimeout = time.Second
)

// Run calls Attend, Tend and Talk until ctx is done. None of them waits for another one. Without a
// name for the site it returns at once.
func (s *Service) Run(ctx context.Context) {
	if s.cfg.Name == "" {
		return
	}
	var all sync.WaitGroup
	tend, talk := make(chan struct{}, 1), make(chan struct{}, 1)
	all.Go(func() { s.runPeriodically(ctx, "attend", nil, s.Attend) })
	all.Go(func() { s.runPeriodically(ctx, "tend", tend, s.Tend) })
	all.Go(func() {
		s.runPeriodically(ctx, "talk", talk, func(context.Context) error {
			for _, site := range s.Peers() {
				all.Go(func() { s.Talk(ctx, site) })
			}
			return nil
		})
	})
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-s.changed:
			signalNonBlocking(tend)
			signalNonBlocking(talk)
		}
	}
	all.Wait()
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	if err := s.Leave(stop); err != nil {
		s.log.Info("the next replica may wait for this one", zap.Error(err))
	}
}

func signalNonBlocking(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// runPeriodically runs a round every domain.AttendEvery, and when it is woken. It logs the first of
// the failures in a row.
func (s *Service) runPeriodically(ctx context.Context, what string, woken <-chan struct{}, round func(context.Context) error) {
	timer := s.replica.Clock.NewTimer(0)
	defer timer.Stop()
	failedBefore := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		case <-woken:
		}
		bounded, cancel := lookup.WithTimeout(ctx, roundTimeout)
		err := round(bounded)
		cancel()
		isExpected := ctx.Err() != nil || errors.Is(err, domaincache.ErrWaits)
		if err != nil && !failedBefore && !isExpected {
			s.log.Warn(what, zap.Error(err))
		}
		failedBefore = err != nil
		timer.Reset(domain.AttendEvery)
	}
}

// Attend renews the presence row of this replica, and records the site's return if it may have been
// down, because another site may then have taken its domains over (S4). Call it every domain.AttendEvery, one
// call at a time.
func (s *Service) Attend(ctx context.Context) error {
	asked := s.replica.Clock.Boot()
	before := s.cache.Presence()
	mark := before.Mark(asked)
	a, err := s.replica.Store.Attend(ctx, s.replica.Incarnation, mark)
	if errors.Is(err, store.ErrBehind) {
		return errors.Join(err, s.replica.Engine.Renew(ctx))
	}
	if err != nil {
		return fmt.Errorf("renew the row of this replica: %w", err)
	}
	next, comeBack := before.Renewed(mark, asked, s.replica.Clock.Boot(), a.Others)
	if err := s.cache.RefreshIfChanged(ctx, a.Domains); err != nil {
		return err
	}
	s.cache.SetPresence(next)
	if comeBack || s.cache.Stale(a.Generation) {
		return s.recordSiteReturn(ctx, comeBack)
	}
	return nil
}

// recordSiteReturn stores that the site is back. Unless it may have been down, another replica can
// have done that already.
func (s *Service) recordSiteReturn(ctx context.Context, down bool) error {
	asked := s.replica.Clock.Boot()
	r, err := s.readRecords(ctx)
	if err != nil || (!down && !r.Stale()) {
		return err
	}
	if why := describeUnhandledDataLoss(r); why != "" { // the leases are as old as the domains
		if err := s.replica.Engine.HandleDataLoss(ctx, why); err != nil {
			return err
		}
		r, err = s.readRecords(ctx)
		if err != nil {
			return err
		}
	}
	_, err = s.applyRule(ctx, r, func(state domain.State, f domain.Facts) (domain.Change, error) {
		return state.ComeBack(f, r.NewestSeen)
	})
	if err == nil {
		s.cache.SetPresence(s.cache.Presence().CameBack(asked))
	}
	return err
}

// describeUnhandledDataLoss says what shows a data loss that the engine has not handled, or nothing.
func describeUnhandledDataLoss(r domaincache.Records) string {
	// A snapshot can have a pause of its own, which is over for the holders that were granted after it.
	lacksNewPause := !r.Pausing || r.DataLossAt.Equal(r.State.DataLossAt)
	switch {
	case r.State.Missing != 0 && lacksNewPause:
		return "another site knows of a change that the database lacks: this site was restored from a snapshot"
	case r.Behind() && !r.Pausing:
		return "the database has lost a change of the domains"
	}
	return ""
}

// Leave records in the row of this replica that it stops, so that the next one does not wait for it.
// Call it after the last Attend.
func (s *Service) Leave(ctx context.Context) error {
	s.cache.SetPresence(domain.Presence{})
	_, err := s.replica.Store.Attend(ctx, s.replica.Incarnation, domain.Mark{})
	return err
}
