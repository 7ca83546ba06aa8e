package postgres

import (
	"cmp"
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	// sessionRequestsQuery reads the requests of a session that wait, and those of the known ids.
	sessionRequestsQuery = `SELECT w.body FROM waiter w WHERE w.session = $2 AND w.id IN (
	SELECT unnest($1::text[]) UNION SELECT p.waiter FROM place p WHERE p.session = $2 AND p.standing <> 'past') ORDER BY w.id`

	// knownEndedLeases selects those of the known leases of a session that have ended.
	knownEndedLeases = ` FROM lease l WHERE l.id = ANY($1::text[]) AND l.session = $2 AND l.state = 'ended'`
)

// Set implements store.Store. A renewal may have to wait for it, so it takes one round trip.
func (s *Store) Set(ctx context.Context, session string, known []string) (store.Set, error) {
	mine := s.self.currentRow() // before the snapshot, which then has all of these commits
	selectLeases := `SELECT ` + sqlread.LeaseColumns
	p := &pgx.Batch{}
	p.Queue(`BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY`)
	p.Queue(`SELECT `+sqlread.SessionColumns+` FROM session s WHERE s.id = $1`, session)
	p.Queue(selectLeases+` FROM lease l WHERE l.session = $1 AND l.state <> 'ended' ORDER BY l.id`, session)
	hasKnown := len(known) > 0
	if hasKnown {
		p.Queue(selectLeases+knownEndedLeases, known, session)
		p.Queue(selectLeases+` FROM lease l WHERE l.scope_id = ANY(ARRAY(SELECT l.scope_id`+knownEndedLeases+`))
			AND l.state <> 'ended' ORDER BY l.epoch`, known, session)
	}
	p.Queue(selectLeases+` FROM lease l WHERE l.node = (SELECT node FROM session WHERE id = $1) AND l.unsettled ORDER BY l.id`, session)
	p.Queue(sessionRequestsQuery, known, session)
	p.Queue(checkingQuery, mine.replica, mine.commits)
	p.Queue(`COMMIT`)

	results := s.pool.Pool.SendBatch(ctx, p)
	set, err := readSet(results, hasKnown)
	return set, cmp.Or(err, translateError(results.Close()))
}

// readSet returns an empty set if the session is unknown.
func readSet(r pgx.BatchResults, hasKnown bool) (set store.Set, err error) {
	if _, err := r.Exec(); err != nil {
		return set, translateError(err)
	}
	sessions, err := readNextRows(r, sqlread.ScanSession)
	if err != nil || len(sessions) == 0 {
		return set, err
	}
	set.Session = sessions[0]
	if set.Leases, err = readNextRows(r, sqlread.ScanLease); err != nil {
		return set, err
	}
	if hasKnown {
		if set.Ended, err = readEndedLeases(r); err != nil {
			return set, err
		}
	}
	if set.Owed, err = readNextRows(r, sqlread.ScanLease); err != nil {
		return set, err
	}
	if set.Waiters, err = readNextRows(r, sqlread.ScanWaiter); err != nil {
		return set, err
	}
	status, err := readCheckedStatus(r.Query())
	set.Identity = status.Identity
	set.Version = set.Session.Version(status.Generation)
	set.Now = status.Now
	return set, err
}

// readEndedLeases reads the leases that have ended, and then the present holders of their scopes.
func readEndedLeases(r pgx.BatchResults) (out []store.EndedLease, _ error) {
	ended, err := readNextRows(r, sqlread.ScanLease)
	if err != nil {
		return nil, err
	}
	present, err := readNextRows(r, sqlread.ScanLease)
	if err != nil {
		return nil, err
	}
	for _, l := range ended {
		entry := store.EndedLease{Lease: l}
		i := slices.IndexFunc(present, func(p lease.Lease) bool { return p.Scope == l.Scope })
		if i >= 0 {
			entry.Successor = &present[i]
		}
		out = append(out, entry)
	}
	return out, nil
}
