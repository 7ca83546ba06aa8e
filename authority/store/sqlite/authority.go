package sqlite

import (
	"context"
	"errors"
	"fmt"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/enlist"
)

// CheckAuthority fails with *enlist.ForeignStoreError if the restore marker is of another authority. It
// also rejects a file that the authority has left for Postgres, until a declared data loss brings it back.
func (s *Store) CheckAuthority(ctx context.Context) error {
	marker, err := s.marker.load()
	if err != nil {
		return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	var st store.Standing
	if err := s.read.QueryRowContext(ctx, `SELECT id, generation FROM authority`).Scan(&st.Identity.System, &st.Generation); err != nil {
		return translateError(err)
	}
	err = enlist.CheckAuthority(marker.Authority, st.Identity.System, st.Generation)
	if err == nil && marker.Replica != "" {
		err = errLeftForPostgres
	}
	return s.nameMarker(err)
}

var errLeftForPostgres = errors.New("the authority has gone on with Postgres, so this file is out of date. " +
	"Set store.kind to postgres and store.url to that database. To go back to the file, stop all replicas for good and run:\n" +
	"  forgeyard-authority recover -c FILE --reason TEXT")

// settleAuthority returns the id that the file has after a registration, and writes it. st is the status
// of the file.
func (s *Store) settleAuthority(ctx context.Context, tx writeTx, marker restoreMarker, st store.Standing, inc store.Incarnation) (string, error) {
	id, err := enlist.ChooseAuthority(marker.Authority, st.Identity.System, st.Generation, inc)
	if err != nil || id == st.Identity.System {
		return id, s.nameMarker(err)
	}
	_, err = tx.ExecContext(ctx, `UPDATE authority SET id = ?`, id)
	return id, translateError(err)
}

// nameMarker adds the path of the restore marker to a refusal of the store.
func (s *Store) nameMarker(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("restore marker file %s: %w", s.cfg.MemoryPath, err)
}

// IsUnused reports whether no replica has ever registered with the store.
func (s *Store) IsUnused(ctx context.Context) (unused bool, err error) {
	err = s.read.QueryRowContext(ctx, `SELECT generation = 0 FROM authority`).Scan(&unused)
	return unused, translateError(err)
}
