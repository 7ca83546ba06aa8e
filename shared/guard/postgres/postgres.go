package postgres

import (
	"context"
	"database/sql"
	_ "embed"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/shared/guard"
)

//go:embed install.sql
var script string

// Script returns what Install runs, for psql or a migration of your own.
func Script() string { return script }

// Execer is a *sql.DB, *sql.Conn or *sql.Tx.
type Execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// Install makes the schema forgeyard, or brings it up to date. It may run at
// every start and in several processes at once. An upgrade waits for the open
// fenced transactions.
func Install(ctx context.Context, db Execer) error {
	if _, err := db.ExecContext(ctx, script); err != nil {
		return fmt.Errorf("install fencing: %w", err)
	}
	return nil
}

// The refusals of the SQL functions. They are in no class that a driver or a
// framework retries by itself.
const (
	StateStale    = "YF001"
	StateConflict = "YF002"
	StateMissing  = "YF003"
)

// Fence compares the mark under the slots of one lease, as guard.FromHeader
// returns them, and raises it as part of tx. Until tx ends no other holder is
// admitted under them. Call it before the first read. It fails like Refusal; tx must
// be rolled back then. Above READ COMMITTED it can fail with SQLSTATE 40001: retry tx.
func Fence(ctx context.Context, tx *sql.Tx, keys []guard.Key, m guard.Mark) error {
	if len(keys) == 0 {
		return guard.ErrNoToken
	}
	slots := make([]string, 0, len(keys))
	for _, k := range keys {
		if k.Scope != keys[0].Scope {
			return fmt.Errorf("fence %s: %s is another scope, with a token of its own", keys[0], k)
		}
		slots = append(slots, strconv.FormatUint(uint64(k.Slot), 10))
	}
	_, err := tx.ExecContext(ctx, `SELECT forgeyard.fence($1, $2, $3, $4::text::integer[])`,
		keys[0].Scope.String(), int64(m.Epoch), m.Lease, "{"+strings.Join(slots, ",")+"}")
	return Refusal(err)
}

// Refusal makes a refusal of the SQL functions one that errors.Is finds:
// guard.ErrStale, guard.ErrConflict or guard.ErrNoToken. Other errors, and nil,
// come back as they are. It works for every driver whose errors have an
// SQLState method, as those of pgx and lib/pq.
func Refusal(err error) error {
	var coded interface{ SQLState() string }
	if !errors.As(err, &coded) {
		return err
	}
	switch coded.SQLState() {
	case StateStale:
		return fmt.Errorf("%w: %w", guard.ErrStale, err)
	case StateConflict:
		return fmt.Errorf("%w: %w", guard.ErrConflict, err)
	case StateMissing:
		return fmt.Errorf("%w: %w", guard.ErrNoToken, err)
	}
	return err
}
