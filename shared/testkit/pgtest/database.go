package pgtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// quick is the server of this test process for tests, durable that for benchmarks. Tests
// that kill a server make one of their own: only there does fsync decide anything.
var (
	quick = sync.OnceValues(func() (*Server, error) {
		// Many tests run at a time, and each has a pool for every replica.
		settings := map[string]string{"fsync": "off", "max_connections": "400"}
		return New(context.Background(), Options{Settings: settings})
	})
	durable = sync.OnceValues(func() (*Server, error) { return New(context.Background(), Options{}) })
)

// migratedTemplate is the name of the database that Migrated copies.
const migratedTemplate = "migrated"

// template is the state of the database migratedTemplate on one server.
type template struct {
	once sync.Once
	err  error
}

// Database makes an empty database on the server of this test process and
// returns its URL. It is dropped with the test.
func Database(t testing.TB) string {
	t.Helper()
	return sharedServer(t).Database(t)
}

// Database makes an empty database that is dropped with the test.
func (s *Server) Database(t testing.TB) string {
	t.Helper()
	return s.copyDatabase(t, "template1")
}

// Migrated is like Database, with the schema of the authority. It copies a template, which is much
// cheaper than the migrations. The first call makes the template, so every call of a process must
// pass the same function: postgres.Migrate.
func Migrated(t testing.TB, migrate func(ctx context.Context, url string) error) string {
	t.Helper()
	s := sharedServer(t)
	s.template.once.Do(func() { s.template.err = s.createTemplate(migrate) })
	if s.template.err != nil {
		t.Fatalf("pgtest: create template: %v", s.template.err)
	}
	url := s.copyDatabase(t, migratedTemplate)
	// No migration is left, so this only gives the copy an authority id.
	if err := migrate(context.Background(), url); err != nil {
		t.Fatalf("pgtest: %v", err)
	}
	return url
}

func sharedServer(t testing.TB) *Server {
	t.Helper()
	exectest.SkipIfShort(t)
	start := quick
	if _, measured := t.(*testing.B); measured {
		start = durable
	}
	s, err := start()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *Server) createTemplate(migrate func(context.Context, string) error) error {
	if err := s.execSQL("postgres", "CREATE DATABASE "+migratedTemplate); err != nil {
		return err
	}
	if err := migrate(context.Background(), s.URL(migratedTemplate)); err != nil {
		return err
	}
	// Two copies must not be the same authority.
	return s.execSQL(migratedTemplate, "DELETE FROM authority")
}

// copyDatabase returns the URL of a copy that is dropped with the test.
func (s *Server) copyDatabase(t testing.TB, original string) string {
	t.Helper()
	name := fmt.Sprintf("test_%x", rand.Uint64())
	if err := s.execSQL("postgres", "CREATE DATABASE "+name+" TEMPLATE "+original); err != nil {
		t.Fatalf("pgtest: create database: %v", err)
	}
	t.Cleanup(func() {
		if err := s.execSQL("postgres", "DROP DATABASE "+name+" WITH (FORCE)"); err != nil {
			t.Logf("pgtest: drop database: %v", err)
		}
	})
	return s.URL(name) + "&connect_timeout=60" // a stalled machine fails no connection
}

// execSQL runs one statement on a connection of its own.
func (s *Server) execSQL(database, sql string) error {
	ctx := context.Background()
	conn, err := pgx.Connect(ctx, s.URL(database))
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, sql)
	return err
}
