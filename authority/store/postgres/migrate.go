package postgres

import (
	"context"
	"crypto/rand"
	"database/sql"
	"embed"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/cenkalti/backoff/v4"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/oklog/ulid/v2"
	"github.com/pressly/goose/v3"

	"github.com/forgeyard/concurrency/authority/store"
)

//go:embed migrations/*.sql
var migrations embed.FS

// deadlockRetries is how often Migrate starts again after a deadlock.
const deadlockRetries = 8

func migrationFiles() (fs.FS, error) { return fs.Sub(migrations, "migrations") }

// Migrate brings the schema up to date, forward only. It must not run concurrently with itself, so
// run it as a step of its own. Replicas keep granting meanwhile: a migration waits at most 1 s for a table lock
// that holds up grants, and is retried every 5 s until ctx ends. Before that, it waits until Postgres has cancelled
// any autovacuum of its tables. A concurrent index build blocks no grant, and has no timeout.
// The role's statement_timeout applies to no migration.
func Migrate(ctx context.Context, url string) error {
	return MigrateWithProgress(ctx, url, io.Discard)
}

// MigrateWithProgress is like Migrate, and prints which sessions block it.
func MigrateWithProgress(ctx context.Context, url string, progress io.Writer) error {
	if err := Check(ctx, url); err != nil {
		return fmt.Errorf("migrate: %w", err)
	}
	pc, err := newPoolConfig(Config{URL: url})
	if err != nil {
		return err
	}
	application := migrateApplicationPrefix + rand.Text()
	pc.ConnConfig.RuntimeParams["application_name"] = application
	connector := stdlib.GetConnector(*pc.ConnConfig, stdlib.OptionAfterConnect(detectPooler))
	db := sql.OpenDB(migrationConnector{connector})
	defer db.Close()
	files, err := migrationFiles()
	if err != nil {
		return fmt.Errorf("migrate: %w", err)
	}
	p, err := goose.NewProvider(goose.DialectPostgres, db, files)
	if err != nil {
		return fmt.Errorf("migrate: %w", err)
	}
	if _, err := db.ExecContext(ctx, advanceMigrationSequence); err != nil && sqlState(err) != undefinedTable {
		return fmt.Errorf("migrate: %w", err)
	}
	waiter, err := newLockWaiter(ctx, db, application, progress)
	if err != nil {
		return fmt.Errorf("migrate: %w", err)
	}
	if err := waiter.awaitEarlierBuild(ctx); err != nil {
		return fmt.Errorf("migrate: wait for an earlier index build: %w", err)
	}
	if err := waiter.retryLockTimeouts(ctx, func() error { return applyMigrations(ctx, p, files) }); err != nil {
		return fmt.Errorf("migrate: %w", err)
	}
	id, err := ulid.New(ulid.Now(), rand.Reader)
	if err != nil {
		return fmt.Errorf("mint authority id: %w", err)
	}
	if _, err := db.ExecContext(ctx, `INSERT INTO authority (id, generation) VALUES ($1, 0) ON CONFLICT DO NOTHING`, id.String()); err != nil {
		return fmt.Errorf("migrate: %w", err)
	}
	return nil
}

// applyMigrations retries a migration that Postgres has rolled back to end a deadlock. Replicas keep
// serving during an upgrade, and they lock tables in another order than some migrations do.
func applyMigrations(ctx context.Context, p *goose.Provider, files fs.FS) error {
	apply := func() error {
		err := applyEachMigration(ctx, p, files)
		if err != nil && sqlState(err) != deadlockDetected {
			return backoff.Permanent(err)
		}
		return err
	}
	pauses := backoff.NewExponentialBackOff(backoff.WithInitialInterval(50 * time.Millisecond))
	return backoff.Retry(apply, backoff.WithContext(backoff.WithMaxRetries(pauses, deadlockRetries), ctx))
}

// applyEachMigration goes one version at a time, so that each transaction locks only the tables of its migration.
func applyEachMigration(ctx context.Context, p *goose.Provider, files fs.FS) error {
	for _, source := range p.ListSources() {
		text, err := fs.ReadFile(files, source.Path)
		if err != nil {
			return err
		}
		tables := findLockedTables(string(text))
		if _, err := p.UpTo(withLockedTables(ctx, tables), source.Version); err != nil {
			return err
		}
	}
	return nil
}

const schemaQuery = `SELECT coalesce(max(version_id), 0) FROM goose_db_version WHERE is_applied`

// newestSchema is the number of the last migration of this program.
func newestSchema() (int64, error) {
	entries, err := migrations.ReadDir("migrations")
	if err != nil {
		return 0, fmt.Errorf("migrations: %w", err)
	}
	return goose.NumericComponent(entries[len(entries)-1].Name())
}

// checkSchema refuses a schema that is older than this program. A newer one is
// accepted: migrations are compatible with the version before them, so that
// replicas can be replaced one by one.
func (s *Store) checkSchema(ctx context.Context) error {
	newest, err := newestSchema()
	if err != nil {
		return err
	}
	var has int64
	err = s.pool.QueryRow(ctx, schemaQuery).Scan(&has)
	if sqlState(err) == undefinedTable {
		has, err = 0, nil
	}
	if err != nil {
		return translateError(err)
	}
	if has < newest {
		return fmt.Errorf("%w: the database has %d, this program needs %d: run `forgeyard-authority migrate`", store.ErrSchema, has, newest)
	}
	return nil
}
