package chaos_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// database is the Postgres that is in charge, its standby, and an old dump.
type database struct {
	sync.Mutex
	primary, standby *pgtest.Server
	name             string
	clock            string // file that the servers' clock is stepped with
	env              []string
	pooler           *pooler // nil: reached directly
	dump             []byte
}

func (w *world) startDatabase(pooled bool) {
	t := w.t
	d := &database{clock: filepath.Join(w.dir, "clock")}
	w.db = d
	require.NoError(t, os.WriteFile(d.clock, []byte("+0\n"), 0o644))
	lib, _ := filepath.Glob("/usr/lib/*/faketime/libfaketime.so.1")
	require.NotEmpty(t, lib, "libfaketime is missing: run `make deps`")
	d.env = []string{"LD_PRELOAD=" + lib[0], "FAKETIME_TIMESTAMP_FILE=" + d.clock, "FAKETIME_NO_CACHE=1", "FAKETIME_DONT_FAKE_MONOTONIC=1", "DONT_FAKE_MONOTONIC=1"}
	var err error
	d.primary, err = pgtest.New(t.Context(), pgtest.Options{Env: d.env})
	require.NoError(t, err)
	url := d.primary.Database(discard{t})
	d.name = url[strings.LastIndex(url, "/")+1 : strings.Index(url, "?")]
	d.standby, err = pgtest.New(t.Context(), pgtest.Options{Env: d.env, Basebackup: d.primary})
	require.NoError(t, err)
	if pooled {
		d.pooler, err = startPooler(w.dir, d.primary.Port)
		require.NoError(t, err)
		require.True(t, poll.Until(time.Minute, 50*time.Millisecond, d.pooler.isListening), "PgBouncer does not listen")
	}
}

// discard keeps a database from being dropped with the test: its server may
// be gone by then.
type discard struct{ *testing.T }

// Cleanup implements testing.TB.
func (discard) Cleanup(func()) {}

// address is where the authorities' relays lead to.
func (d *database) address() string {
	port := d.primary.Port
	if d.pooler != nil {
		port = d.pooler.port
	}
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
}

func (d *database) stop() {
	if d.pooler != nil {
		d.pooler.stop()
	}
	for _, s := range []*pgtest.Server{d.standby, d.primary} {
		if s != nil {
			s.Signal(syscall.SIGCONT)
			s.Stop()
		}
	}
}

// stepClock sets the clock of every server of the database.
func (d *database) stepClock(by time.Duration) error {
	return os.WriteFile(d.clock, []byte(fmt.Sprintf("%+.3f\n", by.Seconds())), 0o644)
}

func (w *world) onDatabase(ctx context.Context, f fault, during func(begin, heal func() error) error) error {
	d := w.db
	if d.standby == nil {
		return errors.New("no standby: an earlier fault could not be healed")
	}
	switch f.Kind {
	case "clock-step":
		return during(func() error { return d.stepClock(f.Size) }, func() error { return d.stepClock(0) })
	case "restart-postgres":
		return during(func() error { d.primary.Kill(); return nil }, func() error { return d.primary.Start(ctx) })
	case "stop-postgres":
		return during(func() error { d.primary.Signal(syscall.SIGSTOP); return nil }, func() error { d.primary.Signal(syscall.SIGCONT); return nil })
	case "promote":
		// The standby stops to follow; what is granted meanwhile is lost.
		return during(func() error { d.standby.Kill(); return nil }, func() error { return w.promoteStandby(ctx) })
	case "restore":
		return during(func() error { return d.takeDump(ctx) }, func() error { return w.restoreDump(ctx) })
	case "restore-copy", "restore-copy-restart":
		var c diskCopy
		return during(func() (err error) { c, err = d.takeSnapshot(ctx); return err },
			func() error { return w.putBack(ctx, c, f.Kind == "restore-copy-restart") })
	}
	return fmt.Errorf("no such fault: %s", f.Kind)
}

// promoteStandby kills the primary and makes the standby, which lags behind, the new
// one; a new standby follows it.
func (w *world) promoteStandby(ctx context.Context) error {
	d := w.db
	d.primary.Kill()
	if err := d.standby.Start(ctx); err != nil {
		return fmt.Errorf("start standby: %w", err)
	}
	if err := d.standby.Promote(ctx); err != nil {
		return fmt.Errorf("promote: %w", err)
	}
	return w.replacePrimary(ctx, d.standby)
}

// replacePrimary makes a server the primary for everybody, and gives it a standby.
func (w *world) replacePrimary(ctx context.Context, next *pgtest.Server) error {
	former := w.db.primary
	if err := w.switchPrimary(next); err != nil {
		return err
	}
	former.Stop()
	return w.db.addStandby(ctx)
}

// switchPrimary ends the primary and leads everybody to another server.
func (w *world) switchPrimary(next *pgtest.Server) error {
	d := w.db
	d.primary.Kill()
	d.primary = next
	if d.pooler != nil {
		if err := d.pooler.switchServer(next.Port); err != nil {
			return err
		}
	}
	for _, r := range w.replicas {
		r.db.Target(d.address())
		r.db.Cut()
	}
	return nil
}

func (d *database) addStandby(ctx context.Context) error {
	var err error
	d.standby, err = pgtest.New(ctx, pgtest.Options{Env: d.env, Basebackup: d.primary})
	return err
}

// takeDump remembers what the database holds now.
func (d *database) takeDump(ctx context.Context) error {
	var err error
	d.dump, err = d.primary.Dump(ctx, d.name)
	return err
}

// restoreDump loses the database and its standby, and puts the dump into a new one.
func (w *world) restoreDump(ctx context.Context) error {
	d := w.db
	d.primary.Kill()
	d.standby.Stop()
	d.standby = nil
	next, err := pgtest.New(ctx, pgtest.Options{Env: d.env})
	if err != nil {
		return err
	}
	if err := next.Restore(ctx, d.name, d.dump); err != nil {
		return err
	}
	return w.replacePrimary(ctx, next)
}

// diskCopy is a copy of the primary's files.
type diskCopy struct {
	pgtest.Copy
	at time.Time // by the clock of the database
}

func (d *database) takeSnapshot(ctx context.Context) (diskCopy, error) {
	files, err := d.primary.Snapshot(ctx)
	if err != nil {
		return diskCopy{}, err
	}
	c := diskCopy{Copy: files}
	return c, d.queryValue(ctx, "SELECT clock_timestamp()", &c.at)
}

// putBack loses what came after a copy. The authorities run on, or all of them restart. They
// must notice it: the generation rises.
func (w *world) putBack(ctx context.Context, c diskCopy, restart bool) error {
	d, age := w.db, 3*sweep
	if restart {
		age = 12 * sweep // one that is ten sweeps old may be missed
	}
	var before, after int64
	err := errors.Join(w.awaitRestoreMarkers(ctx, c.at.Add(age)), d.queryValue(ctx, "SELECT generation FROM authority", &before))
	if err != nil {
		return err
	}
	if restart {
		for _, r := range w.replicas {
			err = errors.Join(err, r.Kill())
		}
	}
	d.standby.Stop()
	d.standby = nil
	if err := errors.Join(err, d.primary.PutBack(ctx, c.Copy, false), c.Remove()); err != nil {
		return err
	}
	if restart {
		for _, r := range w.replicas {
			err = errors.Join(err, retryStart(ctx, r.Restart))
		}
	}
	noticed := poll.Until(time.Minute, 50*time.Millisecond, func() bool {
		return d.queryValue(ctx, "SELECT generation FROM authority", &after) == nil && after > before
	})
	if !noticed {
		err = errors.Join(err, fmt.Errorf("no authority noticed that an older copy was restored: generation %d, before %d", after, before))
	}
	return errors.Join(err, d.addStandby(ctx))
}

// awaitRestoreMarkers returns when the restore marker of each authority is from after a time of the
// database's clock.
func (w *world) awaitRestoreMarkers(ctx context.Context, after time.Time) error {
	for _, r := range w.replicas {
		file := filepath.Join(filepath.Dir(r.CA), "memory", "outside.db")
		var marker struct{ At time.Time }
		if !poll.Until(time.Minute, 50*time.Millisecond, func() bool {
			text, err := os.ReadFile(file)
			return err == nil && json.Unmarshal(text, &marker) == nil && marker.At.After(after)
		}) {
			return fmt.Errorf("%s is from %s, not from after %s", file, marker.At, after)
		}
	}
	return nil
}

// queryValue reads one value from the primary, past the pooler. It waits for a server that recovers from a crash.
func (d *database) queryValue(ctx context.Context, query string, into any) error {
	var conn *pgx.Conn
	err := retryStart(ctx, func(ctx context.Context) (err error) {
		conn, err = pgx.Connect(ctx, d.primary.URL(d.name))
		return err
	})
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return conn.QueryRow(ctx, query).Scan(into)
}
