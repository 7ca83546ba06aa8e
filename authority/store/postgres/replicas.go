package postgres

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/authority/store/restorecheck"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// identityColumns name the history: the cluster and its timeline. The timeline
// comes from the name of the WAL file that is being written, not from
// pg_control_checkpoint, which shows the old one until the next checkpoint
// (FC-98). On a standby this fails, as it must.
const identityColumns = `(pg_control_system()).system_identifier::text, left(pg_walfile_name(pg_current_wal_lsn()), 8)`

// switchoverPending is true while a planned switchover of the database is under way.
const switchoverPending = `(a.switchover <> '' AND a.switchover_at > clock_timestamp() - interval '10 minutes' AND a.switchover_at <= clock_timestamp() + interval '10 minutes')`

const statusColumns = `a.generation, ` + identityColumns + `, clock_timestamp(), a.longest, a.domains, a.clock_steps, ` + switchoverPending

const statusQuery = `SELECT ` + statusColumns + ` FROM authority a`

// countingQuery is statusQuery, and counts the transaction in the row of a replica, unless
// the row is missing, has fewer commits than were acknowledged, or may not serve. The clock is read after that.
const countingQuery = `WITH counted AS (
		UPDATE incarnation SET commits = commits + 1, renewed_at = clock_timestamp() WHERE id = $1 AND commits >= $2 AND ` + mayServe + ` RETURNING commits
	) SELECT ` + statusColumns + `, coalesce(c.commits, 0), NOT EXISTS (SELECT 1 FROM incarnation i WHERE i.id = $1)
	FROM authority a LEFT JOIN counted c ON true`

// checkingQuery checks the row of a replica as countingQuery does, and counts nothing.
const checkingQuery = `SELECT ` + statusColumns + `, $1 <> '' AND NOT EXISTS (SELECT 1 FROM incarnation WHERE id = $1 AND commits >= $2 AND ` + mayServe + `) FROM authority a`

// readCheckedStatus reads the result of checkingQuery. It fails with store.ErrBehind on an older copy.
func readCheckedStatus(rows pgx.Rows, err error) (store.ReplicaStatus, error) {
	found, err := collectRows(rows, err, func(r sqlread.Row) (st store.ReplicaStatus, err error) {
		err = scanStatusInto(r, &st, &st.Behind)
		return st, err
	})
	switch {
	case err != nil:
		return store.ReplicaStatus{}, err
	case len(found) == 0:
		return store.ReplicaStatus{}, errNoAuthority
	case found[0].Behind:
		return store.ReplicaStatus{}, store.ErrBehind
	}
	return found[0], nil
}

// scanStatusInto scans statusColumns, and the columns that follow them.
func scanStatusInto(r sqlread.Row, st *store.ReplicaStatus, more ...any) error {
	return r.Decode(append([]any{&st.Generation, &st.Identity.System, &st.Identity.Timeline, &st.Now, &st.Longest, &st.Domains, &st.ClockSteps, &st.Switchover}, more...)...)
}

func scanStatus(r sqlread.Row) (store.ReplicaStatus, error) {
	var st store.ReplicaStatus
	err := scanStatusInto(r, &st)
	return st, err
}

// countedStatus is the replica status with the commits of the replica; 0: none were counted.
type countedStatus struct {
	store.ReplicaStatus
	commits int64
}

func scanCountedStatus(r sqlread.Row) (countedStatus, error) {
	var c countedStatus
	err := scanStatusInto(r, &c.ReplicaStatus, &c.commits, &c.Missing)
	c.Behind = c.commits == 0 && !c.Missing
	return c, err
}

func readStatus(r pgx.BatchResults, l *store.Loaded) error {
	st, err := readNextRows(r, scanStatus)
	if err != nil {
		return err
	}
	if len(st) == 0 {
		return errNoAuthority
	}
	copyStatusTo(l, st[0])
	return nil
}

func copyStatusTo(l *store.Loaded, st store.ReplicaStatus) {
	l.Identity = st.Identity
	l.Generation = st.Generation
	l.Domains = st.Domains
	l.Now = st.Now
	l.Switchover = st.Switchover
	l.ClockSteps = st.ClockSteps
}

// RegisterReplica implements store.Store: it registers the replica. The raise of the generation locks the
// scopes against every granting transaction before it reads anything (FC-94).
func (s *Store) RegisterReplica(ctx context.Context, inc store.Incarnation) (store.ReplicaStatus, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dataLossTimeout)
	defer cancel()
	var st store.ReplicaStatus
	var e restorecheck.Found
	if inc.Recover == "" { // root may run that, and the service could not open its lock file
		s.self.tryLockMarker()
	}
	last, first, problem := s.self.loadLastMarker()
	commits := s.self.ackedCommits(inc.ID) + 1
	err := s.retryTableLock(ctx, func() error {
		return s.inTransaction(ctx, func(conn *pgxpool.Conn) (*pgx.Batch, error) {
			var ended string
			var err error
			if e, ended, err = s.loadRegistrationFacts(ctx, conn, inc, last); err != nil {
				return nil, err
			}
			d, err := restorecheck.Decide(e, inc, last.Record, first)
			if err != nil {
				return nil, s.disconnectIfForeign(err)
			}
			st, e.Authority = d.Status, d.Authority
			writes := buildRegistrationWrites(inc, d, commits, ended)
			if st.DataLoss, err = readDataLoss(conn.QueryRow(ctx, sqlread.DataLossQuery)); err == nil && st.MayHaveLostData {
				st.DataLoss, err = s.applyDataLoss(ctx, conn, writes, st, inc, d.Why)
			}
			return writes, err
		})
	})
	if err != nil {
		return store.ReplicaStatus{}, err
	}
	s.cache.invalidate()
	unsaved := s.self.recordRegistration(restorecheck.Record{Authority: e.Authority, Replica: inc.ID, Commits: commits, Generation: st.Generation, At: st.Now, Longest: st.Longest})
	st.MarkerErr = errors.Join(problem, unsaved)
	return st, nil
}

// loadRegistrationFacts does not count a predecessor as live that is known to have ended. It
// returns its id as ended.
func (s *Store) loadRegistrationFacts(ctx context.Context, conn *pgxpool.Conn, inc store.Incarnation, last restoreMarker) (e restorecheck.Found, ended string, err error) {
	e, live, err := s.lockAndReadReplicas(ctx, conn, inc, last.Replica)
	e.Others = len(live)
	if slices.Contains(live, last.Replica) && s.self.isSuccessorOf(last) && canRaiseOnRestart(e) {
		e.Others, ended = e.Others-1, last.Replica
	}
	return e, ended, err
}

// lockAndReadReplicas begins the transaction of a registration. live lists the other replicas that
// have renewed their rows recently.
func (s *Store) lockAndReadReplicas(ctx context.Context, conn *pgxpool.Conn, inc store.Incarnation, former string) (e restorecheck.Found, live []string, err error) {
	p := &pgx.Batch{}
	p.Queue(beginReadCommitted)
	p.Queue(s.txSettings)
	queueScopeTableLock(p)
	p.Queue(advanceAuditSequence)
	p.Queue(`SELECT 1 FROM authority FOR UPDATE`)
	p.Queue(`SELECT `+statusColumns+`, a.system_id, a.timeline, a.cut_at, a.unsure_at, a.pausing, a.reclaims_in,
		(SELECT coalesce(max(ttl + greatest(lock_delay, $4)), interval '0') FROM session), (SELECT coalesce(max(i.longest), interval '0') FROM incarnation i),
		ARRAY(SELECT i.id FROM incarnation i WHERE i.id <> $1 AND i.renewed_at > clock_timestamp() - $2::interval
		                                  AND i.renewed_at <= clock_timestamp() + $2::interval),
		a.id, (SELECT i.commits FROM incarnation i WHERE i.id = $3), (SELECT max(i.renewed_at) FROM incarnation i WHERE i.id <> $3)
		FROM authority a`, inc.ID, inc.Live, former, inc.LockDelay)
	results := conn.SendBatch(ctx, p)
	for range p.Len() - 1 {
		if _, err := results.Exec(); err != nil {
			results.Close()
			return e, nil, translateError(err)
		}
	}
	err = results.QueryRow().Scan(&e.Generation, &e.Identity.System, &e.Identity.Timeline, &e.Now, &e.Silence.Stored, &e.Domains, &e.ClockSteps, &e.Switchover,
		&e.Stored.System, &e.Stored.Timeline, &e.DataLossAt, &e.UnsureAt, &e.Pausing, &e.ReclaimsIn, &e.Silence.Sessions, &e.Silence.Replicas, &live, &e.Authority, &e.Commits, &e.Newest)
	closeErr := results.Close()
	if err == nil {
		err = closeErr
	}
	return e, live, translateError(err)
}

func buildRegistrationWrites(inc store.Incarnation, d restorecheck.Decision, commits int64, ended string) *pgx.Batch {
	w, st := &pgx.Batch{}, d.Status
	w.Queue(`UPDATE authority SET generation = $1, system_id = $2, timeline = $3, switchover = CASE WHEN $4 THEN '' ELSE switchover END,
		cut_at = $5, unsure_at = $6, longest = $7, pausing = $8, reclaims_in = $9`,
		int32(st.Generation), st.Identity.System, st.Identity.Timeline, st.Switchover, d.DataLossAt, d.UnsureAt, st.Longest, st.Pausing, int32(st.ReclaimsIn))
	w.Queue(`UPDATE authority SET id = $1 WHERE id <> $1`, d.Authority)
	w.Queue(`DELETE FROM incarnation WHERE id <> $1 AND (renewed_at < clock_timestamp() - $2::interval OR $3)`, inc.ID, restorecheck.Kept(inc), st.MayHaveLostData)
	if ended != "" { // nor will it be live for the start after this one
		w.Queue(`UPDATE incarnation SET renewed_at = least(renewed_at, clock_timestamp() - $2::interval) WHERE id = $1`, ended, inc.Live)
	}
	if st.Switchover {
		w.Queue(`UPDATE incarnation SET commits = commits + $1 WHERE knows_sites OR (SELECT domains = '' FROM authority)`, int64(restorecheck.Skipped))
	}
	if st.Raised {
		w.Queue(`UPDATE incarnation SET check_in = '' WHERE check_in <> ''`)
	}
	membership := store.Unmanaged
	if inc.Joins {
		membership = store.Joining
	}
	w.Queue(markRegistration)
	w.Queue(`INSERT INTO incarnation AS i (id, renewed_at, commits, longest, knows_sites, membership) VALUES ($1, clock_timestamp(), $2, $3, true, $4)
		ON CONFLICT (id) DO UPDATE SET renewed_at = excluded.renewed_at, commits = greatest(i.commits, excluded.commits), longest = excluded.longest`,
		inc.ID, commits, inc.Silence(), string(membership))
	return w
}

func (s *Store) Renew(ctx context.Context, inc store.Incarnation) (store.ReplicaStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	p := &pgx.Batch{}
	p.Queue(countingQuery, inc.ID, s.self.ackedCommits(inc.ID))
	results := s.pool.SendBatch(ctx, p)
	c, err := readCountedStatus(results)
	if closeErr := results.Close(); err == nil && closeErr != nil {
		err = translateCommitError(closeErr)
	}
	if err != nil || c.Missing || c.Behind {
		return c.ReplicaStatus, err
	}
	s.self.recordCommit(replicaRow{inc.ID, c.commits})
	c.MarkerErr = s.self.recordRenewal(c.ReplicaStatus)
	return c.ReplicaStatus, nil
}

func (s *Store) EndPause(ctx context.Context, g epoch.Generation) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := s.pool.Exec(ctx, `UPDATE authority SET pausing = false WHERE pausing AND generation = $1`, int32(g))
	return translateError(err)
}

func readCountedStatus(r pgx.BatchResults) (countedStatus, error) {
	c, err := readNextRows(r, scanCountedStatus)
	if err != nil {
		return countedStatus{}, err
	}
	if len(c) == 0 {
		return countedStatus{}, errNoAuthority
	}
	return c[0], nil
}

// mayServe is store.Membership.MayServe for a row of the table incarnation.
const mayServe = `membership IN ('', 'member')`

// markRegistration lets a transaction count a commit of a replica that may not serve. The trigger of
// 00027_membership.sql rejects that otherwise. That of 00040_idle_scopes.sql rejects a replica without the second
// setting during a recovery.
const markRegistration = `SELECT set_config('forgeyard.registers', 'on', true), set_config('forgeyard.closes_idle_scopes', 'on', true)`

// rosterQuery has a row for each replica, or one without a replica.
const rosterQuery = `SELECT ` + statusColumns + `, a.system_id, a.timeline, coalesce(i.id, ''), coalesce(i.membership, ''), coalesce(i.joins, 0),
	coalesce(i.commits, 0), coalesce(i.renewed_at, 'epoch'), coalesce(i.check_in, '') FROM authority a LEFT JOIN incarnation i ON true ORDER BY i.id`

func (s *Store) ReadRoster(ctx context.Context) (store.Roster, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	own := s.self.currentRow()
	rows, err := s.pool.Query(ctx, rosterQuery)
	r, err := collectRoster(rows, err, own.commits)
	if err == nil && own.replica == "" {
		r.Ended = s.self.findEndedPredecessor()
	}
	return r, err
}

func collectRoster(rows pgx.Rows, err error, acknowledged int64) (store.Roster, error) {
	r := store.Roster{Acknowledged: acknowledged}
	r.Replicas, err = collectRows(rows, err, func(row sqlread.Row) (v store.ReplicaRow, err error) {
		err = scanStatusInto(row, &r.ReplicaStatus, &r.Registered.System, &r.Registered.Timeline, &v.ID, &v.Membership, &v.Joins, &v.Commits, &v.RenewedAt, &v.CheckIn)
		return v, err
	})
	switch {
	case err != nil:
		return store.Roster{}, err
	case len(r.Replicas) == 0:
		return store.Roster{}, errNoAuthority
	case r.Replicas[0].ID == "":
		r.Replicas = nil
	}
	return r, nil
}

func (s *Store) ChangeRoster(ctx context.Context, change func(store.Roster) []store.ReplicaRow) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return s.inTransaction(ctx, func(conn *pgxpool.Conn) (*pgx.Batch, error) {
		roster, err := s.lockAndReadRoster(ctx, conn)
		if err != nil {
			return nil, err
		}
		writes := &pgx.Batch{}
		for _, r := range change(roster) {
			writes.Queue(`UPDATE incarnation SET membership = $2, joins = $3, check_in = $4, commits = greatest(commits, $5) WHERE id = $1`,
				r.ID, string(r.Membership), r.Joins, r.CheckIn, r.Commits)
		}
		return writes, nil
	})
}

// lockAndReadRoster begins a transaction with the lock that RegisterReplica takes on the row of the authority.
func (s *Store) lockAndReadRoster(ctx context.Context, conn *pgxpool.Conn) (store.Roster, error) {
	acknowledged := s.self.currentRow().commits
	p := &pgx.Batch{}
	p.Queue(beginReadCommitted)
	p.Queue(s.txSettings)
	p.Queue(`SELECT 1 FROM authority FOR UPDATE`)
	p.Queue(rosterQuery)
	results := conn.SendBatch(ctx, p)
	defer results.Close()
	for range p.Len() - 1 {
		if _, err := results.Exec(); err != nil {
			return store.Roster{}, translateError(err)
		}
	}
	rows, err := results.Query()
	roster, err := collectRoster(rows, err, acknowledged)
	return roster, cmp.Or(err, translateError(results.Close()))
}

func (s *Store) CountClockStep(ctx context.Context) (count int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err = s.pool.QueryRow(ctx, `UPDATE authority SET clock_steps = clock_steps + 1 RETURNING clock_steps`).Scan(&count)
	return count, translateError(err)
}

func (s *Store) ReadServedTime(ctx context.Context, limit int) (r store.ServedTimeRecords, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := s.pool.QueryRow(ctx, `SELECT body, `+identityColumns+` FROM served_time`).Scan(&r.Text, nil, &r.Timeline); err != nil {
		return r, translateError(err)
	}
	r.Expired, err = sqlread.IndexExpiries(queryRows(ctx, s.pool, sqlread.ScanExpiry, sqlread.ExpiredSessions("statement_timestamp()", "$1"), limit))
	return r, err
}

func (s *Store) SaveServedTime(ctx context.Context, text string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := s.pool.Exec(ctx, `UPDATE served_time SET body = $1`, text)
	return translateError(err)
}
