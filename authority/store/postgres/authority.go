package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store/enlist"
	"github.com/forgeyard/concurrency/shared/epoch"
)

const authorityQuery = `SELECT id, generation FROM authority`

// CheckAuthority fails with *enlist.ForeignStoreError if the restore marker is of another authority.
func (s *Store) CheckAuthority(ctx context.Context) error {
	last, _, _ := s.self.loadLastMarker() // Enlist reports a problem
	return s.compareAuthority(last.Authority, s.pool.QueryRow(ctx, authorityQuery))
}

// compareAuthority checks the result of authorityQuery.
func (s *Store) compareAuthority(expected string, row pgx.Row) error {
	var found string
	var generation epoch.Generation
	if err := row.Scan(&found, &generation); err != nil {
		return translateError(err)
	}
	return s.nameMarker(enlist.CheckAuthority(expected, found, generation))
}

// nameMarker adds the path of the restore marker to a refusal of the store.
func (s *Store) nameMarker(err error) error {
	if err == nil || s.cfg.MemoryPath == "" {
		return err
	}
	return fmt.Errorf("restore marker file %s: %w", s.cfg.MemoryPath, err)
}

// prepareConnection rejects a connection of a registered replica to another authority's database. Most
// statements do not check whose database it is. So a replica treats a swapped database as an outage: it
// neither reads nor writes there, and goes on when its own is back.
func (s *Store) prepareConnection(ctx context.Context, conn *pgx.Conn) error {
	if err := detectPooler(ctx, conn); err != nil {
		return err
	}
	expected := s.self.registeredAuthority()
	if expected == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return s.compareAuthority(expected, queryRowReadCommitted(ctx, conn, authorityQuery))
}

// disconnectIfForeign closes all connections if err is a refusal of the store, and returns err. Behind a
// pooler, or when the schema is replaced, connections outlive their database.
func (s *Store) disconnectIfForeign(err error) error {
	if _, isForeign := errors.AsType[*enlist.ForeignStoreError](err); !isForeign {
		return err
	}
	s.pool.Reset()
	return s.nameMarker(err)
}

// registeredAuthority returns "" before Enlist.
func (o *replicaState) registeredAuthority() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.record.Authority
}

// IsUnused reports whether no replica has ever registered with the store.
func (s *Store) IsUnused(ctx context.Context) (unused bool, err error) {
	err = s.pool.QueryRow(ctx, `SELECT generation = 0 FROM authority`).Scan(&unused)
	return unused, translateError(err)
}
