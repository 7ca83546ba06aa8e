package authority

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"time"

	"github.com/oklog/ulid/v2"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/replica"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Recovery is what Recover did.
type Recovery struct {
	Generation epoch.Generation
	Draining   int // leases that end early now
	Closed     int // scopes that an operator must reconcile

	Pause time.Duration // no lease is granted for so long

	NeedsOperator bool // no closed scope opens by itself
}

// Recover handles a data loss that an operator declares
// (DESIGN 5.8): the generation rises, every lease drains, reconciling scopes
// close. Replicas that run notice it and pause. On the embedded store no
// authority may run. An empty store takes over the authority that the restore marker
// names. Without a current marker it is refused with ErrDecisionsLost. The store of another
// authority is refused too.
func Recover(ctx context.Context, cfg Config, reason string, log *zap.Logger) (Recovery, error) {
	s, isEmpty, err := openStoreToRecover(ctx, cfg)
	if err != nil {
		return Recovery{}, err
	}
	defer s.Close()
	path := cfg.Store.restoreMarkerPath()
	if err := checkMarkerIsTrusted(path); err != nil {
		return Recovery{}, err
	}
	if isEmpty {
		if err := checkMarkerIsCurrent(path, clock.System().Now()); err != nil {
			return Recovery{}, err
		}
	}
	marker, _ := readSavedMarker(path) // a store that is not empty needs none
	e := newRecoveryEngine(s, cfg, log)
	var st store.Standing
	if engine.HasManualRecovery(cfg.Store.restrictionMarker(marker.Authority), log) {
		st, err = e.RecoverManually(ctx, reason, 0)
	} else {
		st, err = e.Recover(ctx, reason)
	}
	if err != nil {
		return Recovery{}, err
	}
	return finishRecovery(ctx, s, st, reason)
}

// openStoreToRecover does not check whose store it is. The registration does.
func openStoreToRecover(ctx context.Context, cfg Config) (s checkedStore, isEmpty bool, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, false, err
	}
	s, err = openUncheckedStore(ctx, cfg, clock.System())
	if err != nil {
		return nil, false, fmt.Errorf("open store: %w", err)
	}
	isEmpty, err = s.IsUnused(ctx)
	if err != nil {
		s.Close()
		return nil, false, fmt.Errorf("read store: %w", err)
	}
	return s, isEmpty, nil
}

func newRecoveryEngine(s store.Store, cfg Config, log *zap.Logger) *engine.Engine {
	policies := replica.NewPolicies(cfg.Policy, cfg.Timing)
	return engine.New(s, engine.Options{
		Clock: clock.System(), MaxTTL: cfg.Timing.MaxTTL, LockDelay: cfg.Timing.LockDelay, Interval: cfg.Timing.Interval,
		Incarnation: ulid.Make().String(), Live: cfg.Timing.Live(), Policies: policies.Of, Log: log,
	})
}

// finishRecovery writes the audit line, and counts what the data loss has changed.
func finishRecovery(ctx context.Context, s store.Store, st store.Standing, reason string) (Recovery, error) {
	r := Recovery{Generation: st.Generation, Pause: st.Longest, NeedsOperator: st.DataLoss.IsManual()}
	if err := auditAsHostUser(ctx, s, "authority-recovered", reason); err != nil {
		return r, err
	}
	leases, err := s.Leases(ctx, store.LeaseFilter{})
	if err != nil {
		return r, fmt.Errorf("count leases: %w", err)
	}
	for _, l := range leases {
		if l.State == lease.Draining {
			r.Draining++
		}
	}
	closed, err := s.Closed(ctx, maxCounted)
	r.Closed = len(closed)
	return r, err
}

// maxCounted bounds the count of closed scopes in a Recovery.
const maxCounted = 1_000_000

// PrepareSwitchover stops grants for ten minutes and leaves a nonce in the
// database, so that a promotion within that time keeps the leases; cancel
// takes it back. store.ErrUnsupported on the embedded store.
func PrepareSwitchover(ctx context.Context, cfg Config, cancel bool) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	s, err := openStore(ctx, cfg, clock.System())
	if err != nil {
		return fmt.Errorf("open store: %w", err)
	}
	defer s.Close()
	nonce, action := rand.Text(), "switchover-prepared"
	if cancel {
		nonce, action = "", "switchover-cancelled"
	}
	if err := s.PrepareSwitchover(ctx, nonce); err != nil {
		return err
	}
	return auditAsHostUser(ctx, s, action, "")
}

// hostUser is the actor of a decision that was made without a token: the account that runs this program.
func hostUser() string {
	account := strconv.Itoa(os.Getuid())
	if u, err := user.Current(); err == nil {
		account = u.Username
	}
	host, _ := os.Hostname() // empty if it is not known
	return store.PersonPrefix + account + "@" + host
}

func auditAsHostUser(ctx context.Context, s store.Store, action, reason string) error {
	if err := s.Record(ctx, lease.Audit{Actor: hostUser(), Action: action, Reason: reason}); err != nil {
		return fmt.Errorf("the command has taken effect, but its line is missing from the audit log: %w", err)
	}
	return nil
}
