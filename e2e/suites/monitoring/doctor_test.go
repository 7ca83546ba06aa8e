package monitoring_test

import (
	"crypto"
	"database/sql"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"
	_ "modernc.org/sqlite"

	"github.com/forgeyard/concurrency/e2e/cluster"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// The exit codes of doctor.
const (
	passes   = 0
	warning  = 3
	critical = 5
)

func TestTheDoctorFindsEachPlantedFaultOnSQLite(t *testing.T) {
	t.Parallel()
	s := newStack(t)
	s.startReplica(cluster.Serving{})
	db := s.openDatabase("sqlite", "file:"+filepath.Join(s.Dir, "authority", "store", "authority.db")+"?_pragma=busy_timeout(60000)")
	s.plantEverywhere(db, "durability", "disk") // these two judge the machine of the test

	s.execSQL(db, `ALTER TABLE idempotency RENAME TO elsewhere`)
	s.waitForFinding("the idempotency store fails", "critical idempotency-store: .*does not respond")
}

func TestTheDoctorFindsEachPlantedFaultOnPostgres(t *testing.T) {
	t.Parallel()
	s := newStack(t)
	server, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	url := server.URL("postgres")
	s.startReplica(cluster.Serving{PostgresURL: url})
	db := s.openDatabase("pgx", url)
	s.plantEverywhere(db)

	s.execSQL(db, `ALTER SYSTEM SET fsync = off`, `ALTER SYSTEM SET autovacuum = off`, `SELECT pg_reload_conf()`)
	pooled := strings.Replace(url, fmt.Sprint(":", server.Port), fmt.Sprint(":", pgtest.Bouncer(t, uint16(server.Port))), 1)
	s.startReplica(cluster.Serving{PostgresURL: pooled})
	s.waitForFinding("fsync is off", "critical durability: Postgres has fsync = off")
	s.waitForFinding("autovacuum is off", "warning vacuum: Postgres has autovacuum = off")
	s.waitForFinding("a replica listens behind PgBouncer", "warning notifications: Replica .* receives no notifications")

	locker, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = locker.ExecContext(t.Context(), `LOCK TABLE idempotency`)
	require.NoError(t, err)
	s.waitForFinding("the idempotency store is locked", "critical idempotency-store: .*no response within")
	require.NoError(t, locker.Rollback())

	server.Kill()
	out := s.waitForFinding("the database is down", "critical store: The store does not respond")
	require.Regexp(t, `unknown +two-owners +The check could not run`, out)
}

// This test has a server of its own, so that the other faults do not depend on libfaketime.
func TestTheDoctorFindsAWrongClockOfPostgres(t *testing.T) {
	t.Parallel()
	faketime, _ := filepath.Glob("/usr/lib/*/faketime/libfaketime.so.1")
	if len(faketime) == 0 {
		skipUnlessRequired(t, "libfaketime is missing: run `make deps`")
	}
	s := newStack(t)
	clock := filepath.Join(s.Dir, "clock")
	require.NoError(t, os.Chmod(s.Dir, 0o755)) // the server may run as another user
	require.NoError(t, os.WriteFile(clock, []byte("+0\n"), 0o644))
	server, err := pgtest.New(t.Context(), pgtest.Options{Env: []string{
		"LD_PRELOAD=" + faketime[0], "FAKETIME_TIMESTAMP_FILE=" + clock, "FAKETIME_CACHE_DURATION=1", "FAKETIME_DONT_FAKE_MONOTONIC=1", "DONT_FAKE_MONOTONIC=1",
	}})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	s.startReplica(cluster.Serving{PostgresURL: server.URL("postgres")})

	require.NoError(t, os.WriteFile(clock, []byte("+8\n"), 0o644))
	s.waitForFinding("the clock of the database was stepped", "warning clocks: The clock of the store jumped")
	s.waitForFinding("the clock of the database is wrong", "warning clocks: The clock of replica .* behind")
}

// plantEverywhere plants the faults that both stores can have. They add up.
func (s *stack) plantEverywhere(db *sql.DB, ignore ...string) {
	s.plantShortCertificate()
	a := s.startSidecar("node-a")
	b := s.startSidecar("node-b")
	c := s.startSidecar("node-c")
	s.acquireScope(a, "acme/environment:prod")
	s.acquireScope(b, "acme/environment:staging")
	s.acquireScope(c, "acme/environment:stolen")
	s.staysQuietOverRestarts(a, ignore)

	s.MustRun("concurrency", "reserve", "acme/device:board-1", "--for", "2h", "--owner", "nightly")
	s.waitForFinding("a reservation is not used", "warning orphaned-reservations: .*nobody has used it")
	code, _ := s.RunAsOperator("concurrency", "doctor")
	require.Equal(s.t, warning, code)
	status, _ := getFromOps(s.t, s.Authority.Ops, "/checks/orphaned-reservations")
	require.Equal(s.t, http.StatusTooManyRequests, status)

	s.plantByUse(a)
	require.NoError(s.t, b.Pause())
	s.plantBySQL(db, a)
	s.waitForFinding("a node stands still", "warning renewals: Node node-b has leases, and has not renewed them")
	s.waitForFinding("its lease has expired", "warning unreconciled: acme/environment:staging has been blocked", func() {
		s.RunAsOperator("--socket", a.Socket, "run", "--scope", "acme/environment:staging", "--", "true") // a request spares the sweeper's grace
	})
	code, _ = s.RunAsOperator("concurrency", "doctor")
	require.Equal(s.t, critical, code)
	status, body := getFromOps(s.t, s.Authority.Ops, "/checks")
	require.Equal(s.t, http.StatusServiceUnavailable, status)
	require.NotRegexp(s.t, "acme|node-", body)
	waitUntil(s.t, "the replica is ready all the same", func() (string, bool) {
		status, body := getFromOps(s.t, s.Authority.Ops, "/readyz")
		return body, status == http.StatusOK
	})
}

func (s *stack) plantShortCertificate() {
	file := func(name string) string { return filepath.Join(s.Dir, "authority", name) }
	ca, err := identity.LoadCAFiles(file("ca.pem"), file("ca-key.pem"), identity.DefaultTrustDomain)
	require.NoError(s.t, err)
	pair, err := ca.IssueServer(nil, []net.IP{net.IPv4(127, 0, 0, 1)}, time.Now(), 24*time.Hour)
	require.NoError(s.t, err)
	require.NoError(s.t, s.Authority.Stop())
	require.NoError(s.t, identity.WritePair(file("server.pem"), file("server-key.pem"), pair.Certificate, pair.PrivateKey.(crypto.Signer)))
	require.NoError(s.t, s.Authority.Restart(s.t.Context()))
	s.waitForFinding("the certificate lasts for a day", "critical certificates: The certificate in tls.certificate")
}

func (s *stack) staysQuietOverRestarts(sidecar *cluster.Sidecar, ignore []string) {
	require.NoError(s.t, s.Authority.Reconfigure("doctor", map[string]any{
		"certificate": "1h", "long_wait": "1s", "queue_window": "3s", "unused_reservation": "1s", "slow_store": "1m", "ignore": append([]string{}, ignore...),
	}))
	require.NoError(s.t, s.Authority.Stop())
	require.NoError(s.t, s.Authority.Restart(s.t.Context()))
	require.NoError(s.t, sidecar.Stop())
	require.NoError(s.t, sidecar.Restart(s.t.Context()))
	waitUntil(s.t, "every node is back", func() (string, bool) {
		code, out := s.RunAsOperator("concurrency", "doctor")
		require.Equal(s.t, passes, code, out)
		if !strings.Contains(out, "asked 3 of 3") {
			return out, false
		}
		s.t.Logf("after a restart of the replica and of a sidecar:\n%s", out)
		return out, true
	})
}

func (s *stack) plantByUse(a *cluster.Sidecar) {
	dies := []string{"--", "sh", "-c", "kill -9 $$"}
	s.RunAsOperator(append([]string{"--socket", a.Socket, "run", "--scope", "acme/migration:orders"}, dies...)...)
	s.RunAsOperator(append([]string{"--socket", a.Socket, "once", "--operation", "acme/release.publish", "--subject", "shop", "--key", "pipeline-7"}, dies...)...)
	s.waitForFinding("a command was killed", "warning unknown-calls: .*acme/migration:orders")
	s.waitForFinding("a command with a key was killed", "warning unknown-keys: .*pipeline-7")

	jobs := 0
	s.waitForFinding("jobs arrive faster than they are served", "warning growing-queue: The queue of acme/environment:prod grew", func() {
		for range 5 { // On a busy machine, only two rounds fit into queue_window.
			jobs++
			s.enqueueRequest(a, "acme/environment:prod", fmt.Sprint("web-", jobs))
		}
	})
	s.waitForFinding("the first of them still waits", "warning long-wait: .*acme/environment:prod")
}

// plantBySQL does what only a person with a SQL shell, or a partial restore, can do.
func (s *stack) plantBySQL(db *sql.DB, a *cluster.Sidecar) {
	s.acquireScope(a, "acme/runner-fleet:big")
	s.acquireScope(a, "acme/runner-fleet:big")
	s.MustRun("--socket", a.Socket, "run", "--scope", "acme/environment:idle", "--", "true")
	s.acquireScope(a, "acme/environment:orphan")
	s.enqueueRequest(a, "acme/environment:orphan", "forgotten")
	waitUntil(s.t, "the request waits", func() (string, bool) {
		out := s.MustRun("concurrency", "waiters", "--scope", "acme/environment:orphan")
		return out, strings.Contains(out, "forgotten")
	})
	s.MustRun("concurrency", "audit", "verify") // chains every line
	s.execSQL(db,
		`UPDATE audit SET reason = 'nothing happened' WHERE seq = (SELECT min(seq) FROM audit)`,
		`UPDATE lease SET slots = (SELECT slots FROM lease WHERE scope = 'acme/runner-fleet:big' ORDER BY epoch LIMIT 1) WHERE scope = 'acme/runner-fleet:big'`,
		`UPDATE scope SET epoch = epoch + 1 WHERE name = 'acme/environment:stolen'`,
		`UPDATE lease SET epoch = epoch + 1, node = 'node-z' WHERE scope = 'acme/environment:stolen'`,
		`UPDATE scope SET epoch = 0 WHERE name = 'acme/environment:idle'`,
		`UPDATE waiter SET body = replace(body, session, 'gone') WHERE body LIKE '%forgotten%'`,
		`INSERT INTO goose_db_version (version_id, is_applied) VALUES (9999, true)`)
	s.waitForFinding("two leases have one slot", "critical two-owners: acme/runner-fleet:big is held by")
	s.waitForFinding("a node owns what the store gave to another", "critical two-owners: Node node-c reports")
	s.waitForFinding("an epoch fell", "critical epochs: acme/environment:idle")
	s.waitForFinding("the session of a waiting request is gone", "warning orphaned-waiters: .*run:forgotten")
	s.waitForFinding("a line of the audit log was changed", "critical audit-chain: The audit log differs", func() { s.RunAsOperator("concurrency", "audit", "verify") })
	s.waitForFinding("the schema is newer", "warning versions: The database has schema 9999")
}

// waitForFinding runs the command until it prints a finding, and logs that finding with its next step. It
// calls meanwhile before each run, and returns the whole output.
func (s *stack) waitForFinding(fault, line string, meanwhile ...func()) (out string) {
	s.t.Helper()
	finding := regexp.MustCompile(`(?m)^` + line + `.*\n(?:    [^$].*\n)?    \$ (.*)`)
	var found []string
	waitUntil(s.t, line, func() (string, bool) {
		for _, f := range meanwhile {
			f()
		}
		_, out = s.RunAsOperator("concurrency", "doctor")
		found = finding.FindStringSubmatch(out)
		return out, found != nil
	})
	s.t.Logf("%s:\n%s", fault, found[0])
	if next := found[1]; strings.HasPrefix(next, "forgeyard") { // help is printed only when every flag is known
		next = strings.ReplaceAll(next, "OUTCOME", "failed")
		help, err := exec.CommandContext(s.t.Context(), "sh", "-c", s.Bin+"/"+next+" --help").CombinedOutput()
		require.NoError(s.t, err, "%s:\n%s", next, help)
	}
	return out
}

func (s *stack) acquireScope(on *cluster.Sidecar, scope string) {
	got, err := on.Local().Acquire(s.t.Context(), &pb.HoldRequest{Scope: scope, Holder: &pb.Holder{Kind: "deployment", Id: "web"}, Wait: durationpb.New(time.Minute)})
	require.NoError(s.t, err)
	require.Equal(s.t, "owned", got.GetState(), got)
}

// enqueueRequest leaves a request in the queue until the test ends.
func (s *stack) enqueueRequest(on *cluster.Sidecar, scope, holder string) {
	go on.Local().Acquire(s.t.Context(), &pb.HoldRequest{Scope: scope, Holder: &pb.Holder{Kind: "run", Id: holder}, Wait: durationpb.New(time.Hour)})
}

func (s *stack) openDatabase(driver, address string) *sql.DB {
	db, err := sql.Open(driver, address)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { db.Close() })
	return db
}

func (s *stack) execSQL(db *sql.DB, statements ...string) {
	for _, statement := range statements {
		_, err := db.ExecContext(s.t.Context(), statement)
		require.NoError(s.t, err, statement)
	}
}

func TestTheDoctorFindsAFullDiskAndReadyzNamesIt(t *testing.T) {
	t.Parallel()
	s := newStack(t)
	disk := filepath.Join(s.Dir, "authority", "store")
	require.NoError(t, os.MkdirAll(disk, 0o700))
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=16m"); err != nil {
		skipUnlessRequired(t, "a small disk needs root: %v", err)
	}
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(disk, syscall.MNT_DETACH)) })
	s.startReplica(cluster.Serving{})
	s.waitForFinding("the store is in memory", "critical durability: .* is on a memory file system")

	filler := filepath.Join(disk, "filler")
	require.ErrorIs(t, os.WriteFile(filler, make([]byte, 16<<20), 0o600), syscall.ENOSPC)
	s.waitForFinding("the disk has no room", "critical disk: The disk of .* has 0 B free")
	s.waitForFinding("a write fails", "critical store: .*its disk is full")
	readyz := func(want string) {
		waitUntil(t, want, func() (string, bool) {
			_, body := getFromOps(t, s.Authority.Ops, "/readyz")
			return body, body == want
		})
	}
	readyz("not ready: the disk of the store is full\n")
	require.NoError(t, os.Remove(filler))
	readyz("ready\n")
}
