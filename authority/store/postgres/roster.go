package postgres

import (
	"cmp"
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

// mayServe is store.Membership.MayServe for a row of the table incarnation.
const mayServe = `membership IN ('', 'member')`

// markRegistration lets a transaction count a commit of a replica that may not serve. The trigger of
// 00027_membership.sql rejects that otherwise.
const markRegistration = `SELECT set_config('forgeyard.registers', 'on', true)`

// rosterQuery has a row for each replica, or one without a replica.
const rosterQuery = `SELECT ` + statusColumns + `, a.system_id, a.timeline, coalesce(i.id, ''), coalesce(i.membership, ''), coalesce(i.joins, 0),
	coalesce(i.commits, 0), coalesce(i.renewed_at, 'epoch'), coalesce(i.check_in, '') FROM authority a LEFT JOIN incarnation i ON true ORDER BY i.id`

// ReadRoster implements store.Recovery.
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
		err = scanStatusInto(row, &r.Standing, &r.Registered.System, &r.Registered.Timeline, &v.ID, &v.Membership, &v.Joins, &v.Commits, &v.RenewedAt, &v.CheckIn)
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

// ChangeRoster implements store.Recovery.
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

// lockAndReadRoster begins a transaction with the lock that Enlist takes on the row of the authority.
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
