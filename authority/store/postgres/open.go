package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/forgeyard/concurrency/authority/store"
)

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
	pc.ConnConfig.DialFunc, pc.AfterConnect = s.sockets.Dial, s.prepareConnection
	pc.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
		s.refreshCredentials(c)
		return nil
	}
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
