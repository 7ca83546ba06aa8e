package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/forgeyard/concurrency/authority/store"
)

// minServerVersion is the oldest supported server, as server_version_num has it.
const minServerVersion = 130000

// Check asks a server whether the authority can work with it, and changes nothing. It returns
// store.ErrUnavailable when there is no response or the server is a standby, and any other error
// when the server lacks something.
func Check(ctx context.Context, url string) error {
	pc, err := newPoolConfig(Config{URL: url})
	if err != nil {
		return err
	}
	conn, err := pgx.ConnectConfig(ctx, pc.ConnConfig)
	if err != nil {
		return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	defer conn.Close(ctx)
	var version int
	var standby bool
	err = conn.QueryRow(ctx, `SELECT current_setting('server_version_num')::int, pg_is_in_recovery()`).Scan(&version, &standby)
	switch {
	case err != nil:
		return wrapCheckError("version", err)
	case standby:
		return fmt.Errorf("%w: the server is a standby", store.ErrUnavailable)
	case version < minServerVersion:
		return fmt.Errorf("the server has version %d: must be Postgres %d or later", version/10000, minServerVersion/10000)
	}
	var id store.Identity
	if err := conn.QueryRow(ctx, `SELECT `+identityColumns).Scan(&id.System, &id.Timeline); err != nil {
		return wrapCheckError("system identifier and timeline, by which the authority notices a restore", err)
	}
	return nil
}

// wrapCheckError returns the error of Check for a query that has failed: ErrUnavailable if the
// connection broke, and a permanent error if the server rejected the query.
func wrapCheckError(what string, err error) error {
	var refused *pgconn.PgError
	if !errors.As(err, &refused) {
		return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	return fmt.Errorf("the server does not report its %s: %w (managed services: see deploy/postgres/README.md)", what, err)
}
