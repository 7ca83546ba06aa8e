package postgres

import (
	"cmp"
	"context"
	"crypto/rand"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/oklog/ulid/v2"
	"github.com/pressly/goose/v3"

	"github.com/forgeyard/concurrency/authority/store"
)

//go:embed migrations/*.sql
var migrations embed.FS

// callTimeout bounds one transaction from outside, whatever its caller's
// context says: a COMMIT is never cancelled by a caller (DESIGN 5.3).
const callTimeout = 10 * time.Second

const (
	pingTimeout  = 500 * time.Millisecond // for a connection that was idle for a second
	closeTimeout = 3 * time.Second        // for what still runs when the store is closed
)

// Config says where the database is.
type Config struct {
	URL      string        // as libpq understands it
	MaxConns int           // 0: the pool's default
	MaxTTL   time.Duration // longest ttl of a session; Due distrusts a deadline that is further ahead
	// MaxPause is how long a replica may be paused in the middle of a transaction before the
	// database ends it and releases its locks; 0: a second.
	MaxPause time.Duration
	// MemoryPath is the restore marker file of this replica; empty: there is none. It shows at a
	// start that an older copy of the database was restored.
	MemoryPath string
}

// Store is the Postgres store.
type Store struct {
	cfg        Config
	pool       readCommittedPool
	sockets    *sockets // of the pool
	txSettings string   // the first statement of every transaction
	// hadWaiters says that a scope of the last transaction had a queue. The next transaction then
	// loads the queues in its first pipeline.
	hadWaiters atomic.Bool
	self       replicaState
	cache      recordCache
	sql        statements
	backoff    proofBackoff
	// absenceBackoff is separate, so that wrong assumptions do not keep known scopes from the cache.
	absenceBackoff proofBackoff
}

var (
	_ store.Store       = (*Store)(nil)
	_ store.Replication = (*Store)(nil)
	_ store.Recovery    = (*Store)(nil)
)

// Open connects and checks the schema, which Migrate must have made. It fails
// with store.ErrSchema or store.ErrUnavailable.
func Open(ctx context.Context, cfg Config) (*Store, error) {
	pc, err := newPoolConfig(cfg)
	if err != nil {
		return nil, err
	}
	s := &Store{
		cfg: cfg, sockets: &sockets{dial: pc.ConnConfig.DialFunc, open: map[*socket]struct{}{}},
		txSettings: fmt.Sprintf(txSettingsFormat, cmp.Or(cfg.MaxPause, time.Second).Milliseconds()),
		self:       replicaState{path: cfg.MemoryPath}, sql: newStatements(),
	}
	pc.ConnConfig.DialFunc, pc.AfterConnect = s.sockets.Dial, detectPooler
	opened := make(chan struct{})
	resetOnReadOnlyError(&pc.ConnConfig.Config, func() {
		<-opened
		s.pool.Reset()
	})
	s.pool.Pool, err = pgxpool.NewWithConfig(ctx, pc)
	close(opened)
	if err != nil {
		return nil, fmt.Errorf("open postgres store: %w: %w", store.ErrUnavailable, err)
	}
	if err := s.checkSchema(ctx); err != nil {
		s.Close()
		return nil, fmt.Errorf("open postgres store: %w", err)
	}
	return s, nil
}

func newPoolConfig(cfg Config) (*pgxpool.Config, error) {
	pc, err := pgxpool.ParseConfig(cfg.URL)
	if err != nil {
		return nil, fmt.Errorf("postgres url: %w", err) // pgx leaves the password out
	}
	if cfg.MaxConns > 0 {
		pc.MaxConns = int32(cfg.MaxConns)
	}
	if pc.PingTimeout == 0 { // else a silent connection uses up the time of the call that takes it
		pc.PingTimeout = pingTimeout
	}
	pc.ConnConfig.DialFunc = newDialer(pc.ConnConfig.ConnectTimeout).DialContext
	preferPrimary(&pc.ConnConfig.Config)
	pc.ConnConfig.ConnectTimeout = cmp.Or(pc.ConnConfig.ConnectTimeout, callTimeout)
	// Unnamed statements with cached descriptions: nothing stays in the server's session, as a
	// pooler in transaction mode demands. Only prepareIfDirect makes exceptions.
	pc.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	pc.ConnConfig.OnNotice = func(c *pgconn.PgConn, n *pgconn.Notice) {
		if n.SeverityUnlocalized == "WARNING" {
			c.CustomData()[warningKey] = n.Message
		}
	}
	return pc, nil
}

// warningKey is where a connection keeps the last warning of the server.
const warningKey = "warning"

func migrationFiles() (fs.FS, error) { return fs.Sub(migrations, "migrations") }

// Migrate brings the schema up to date, forward only. It must not run concurrently with itself, so
// run it as a step of its own.
func Migrate(ctx context.Context, url string) error {
	if err := Check(ctx, url); err != nil {
		return fmt.Errorf("migrate: %w", err)
	}
	pc, err := newPoolConfig(Config{URL: url})
	if err != nil {
		return err
	}
	db := stdlib.OpenDB(*pc.ConnConfig, stdlib.OptionAfterConnect(detectPooler))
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
	if _, err := p.Up(ctx); err != nil {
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

// Close implements store.Store. Calls that still wait for a response fail after a short timeout.
func (s *Store) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, s.sockets.closeAll)()
	s.pool.Close()
	return errors.Join(s.self.saveMarker(), s.self.unlockMarker())
}

// AuthorityID implements store.Store.
func (s *Store) AuthorityID(ctx context.Context) (string, error) {
	var id string
	err := s.pool.QueryRow(ctx, `SELECT id FROM authority`).Scan(&id)
	return id, translateError(err)
}
