package doctor

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/fleet/notify"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/host/atomicfile/disktest"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// runChecksUntil runs the checks until one has a severity, and calls meanwhile between the runs. Postgres
// applies a reload a moment later.
func (b *bench) runChecksUntil(id string, want Severity, meanwhile ...func()) {
	b.t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	timeout := time.After(2 * time.Minute)
	for resultOf(b.runChecks(), id).Severity != want {
		for _, f := range meanwhile {
			f()
		}
		select {
		case <-tick.C:
		case <-timeout:
			b.t.Fatalf("%s does not become %s", id, want)
		}
	}
}

// The authority's role has no privileges here, as deploy/postgres/README.md makes it.
func TestUnsuitableSettingsOfPostgresAreFound(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	server, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	admin := &bench{t: t, db: replicatest.Database{Kind: "postgres", Address: server.URL("postgres")}}
	admin.sql(`CREATE ROLE plain LOGIN`, `CREATE DATABASE plain OWNER plain`)
	admin.db.Address = server.URL("plain")
	db := replicatest.Migrated(t, fmt.Sprintf("postgres://plain@127.0.0.1:%d/plain?sslmode=disable", server.Port))
	b := startOn(t, db, db.Open(t, clock.System()), replicatest.Config{})
	b.doctor.cfg.Limits.Ignore = nil
	b.requireNoFindings()

	for _, c := range []struct {
		setting, check string
		severity       Severity
	}{{"fsync", "durability", Critical}, {"full_page_writes", "durability", Critical}, {"synchronous_commit", "durability", Critical}, {"autovacuum", "vacuum", Warning}} {
		admin.sql(`ALTER SYSTEM SET `+c.setting+` = off`, `SELECT pg_reload_conf()`)
		b.runChecksUntil(c.check, c.severity)
		b.requireFinding(c.check, c.severity, c.setting+" = off")
		admin.runAdvisedCommand(resultOf(b.runChecks(), c.check))
		b.runChecksUntil(c.check, OK)
	}
	admin.sql(`ALTER TABLE session SET (autovacuum_enabled = off)`)
	b.requireFinding("vacuum", Warning, "for the table session")
	admin.runAdvisedCommand(resultOf(b.runChecks(), "vacuum"))

	tx, err := admin.connect().BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = tx.ExecContext(t.Context(), `SELECT pg_current_xact_id()`)
	require.NoError(t, err)
	b.requireNoFindings()
	b.clock.boot.Add(int64(11 * time.Minute))
	b.requireFinding("vacuum", Warning, "has had a transaction open for 11m")
	require.NoError(t, tx.Rollback())
	b.requireNoFindings()

	standby, err := pgtest.New(t.Context(), pgtest.Options{Basebackup: server})
	require.NoError(t, err)
	t.Cleanup(standby.Stop)
	b.runChecksUntil("standby", Warning)
	report := b.runChecks()
	require.Contains(t, resultOf(report, "standby").Findings[0].Evidence, "synchronous_standby_names is empty")
}

// runAdvisedCommand runs the statements in the command of the first finding.
func (b *bench) runAdvisedCommand(r Result) {
	for _, statement := range strings.Split(r.Findings[0].Command, " -c ")[1:] {
		b.sql(strings.Trim(statement, `"`))
	}
}

func TestReplicasLearnOfEachOthersFaults(t *testing.T) {
	t.Parallel()
	url := pgtest.Database(t)
	db := replicatest.Migrated(t, url)
	one := newBench(t, db)
	one.listen(url)
	two := startOn(t, db, db.Open(t, clock.System()), replicatest.Config{Name: "replica-2", Software: "forgeyard-authority/v1.4.0"})
	two.requireNoFindings()
	one.requireNoFindings()
	replicas := one.runChecks().Replicas
	require.Len(t, replicas, 2)
	require.Equal(t, []bool{true, false}, []bool{replicas[0].This, replicas[1].This})

	two.doctor.core.Software = "forgeyard-authority/v1.5.0"
	two.runChecks()
	one.requireFinding("versions", Warning, "Replica replica-2 runs forgeyard-authority/v1.5.0")
	two.doctor.core.Software = one.doctor.core.Software

	var port uint16
	require.NoError(t, one.connect().QueryRowContext(t.Context(), `SELECT inet_server_port()`).Scan(&port))
	two.listen(strings.Replace(url, fmt.Sprint(":", port), fmt.Sprint(":", pgtest.Bouncer(t, port)), 1))
	two.runChecks()
	one.requireFinding("notifications", Warning, "Replica replica-2 receives no notifications")

	released := ulid.MustNew(ulid.Timestamp(time.Now().Add(-time.Hour)), nil).String()
	one.sql(`DELETE FROM replica_note`, `INSERT INTO incarnation (id, renewed_at) VALUES ('`+released+`', now())`)
	one.requireFinding("versions", Warning, "is of a release without health checks")
}

// listen gives the replica a feed that listens at url.
func (b *bench) listen(url string) {
	cfg := b.Core.Config()
	s, err := postgres.Open(b.t.Context(), postgres.Config{URL: b.db.Address, MaxConns: 2})
	require.NoError(b.t, err)
	b.t.Cleanup(func() { s.Close() })
	f := notify.New(notify.Config{Notices: s.Notices(url), Nudger: cfg.Connections, Clock: clock.System(), Log: cfg.Log})
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.Run(b.t.Context())
	}()
	b.t.Cleanup(func() { <-done })
	b.doctor.cfg.Echo = f.Echo
}

func TestUnsuitableFilesOfSQLiteAreFound(t *testing.T) {
	t.Parallel()
	dir, isInMemory := disktest.DirInMemory(t)
	if !isInMemory {
		t.Skip("there is no file system in memory")
	}
	db := replicatest.Database{Kind: "sqlite", Address: dir + "/store/authority.db"}
	b := newBench(t, db)
	require.NoError(t, os.Truncate(db.Address+"-wal", 300<<20)) // sparse
	b.requireFinding("vacuum", Warning, "has grown to 300 MiB")

	b.doctor.cfg.Limits.Ignore = nil
	found := resultOf(b.runChecks(), "durability")
	require.Equal(t, Critical, found.Severity)
	require.Len(t, found.Findings, 2, "the store and its restore marker, and no setting")
	require.Contains(t, found.Findings[1].Evidence, dir+"/store is on a memory file system")
}

func TestTheRestOfTheDatabaseIsJudgedByItsNumbers(t *testing.T) {
	t.Parallel()
	const gib = 1 << 30
	disk := func(size, free uint64) store.Database {
		return store.Database{Disks: []store.Disk{{Size: size, Free: free}}}
	}
	standbys := func(n int, commit string) store.Database {
		return store.Database{Standbys: n, Settings: map[string]string{"synchronous_standby_names": "ANY 1 (a, b)", "synchronous_commit": commit}}
	}
	embedded := func(journal, synchronous string, disks ...store.Disk) store.Database {
		return store.Database{Path: "a.db", Settings: map[string]string{"journal_mode": journal, "synchronous": synchronous}, Disks: disks}
	}
	network := store.Disk{Folder: "/mnt", Kind: store.DiskNetwork}
	for i, c := range []struct {
		check func(*facts) verdict
		db    store.Database
		want  Severity
	}{
		{checkDisks, disk(20*gib, 3*gib), OK}, {checkDisks, disk(20*gib, gib), Warning}, {checkDisks, disk(20*gib, 1<<20), Critical}, {checkDisks, disk(900*gib, 40*gib), OK},
		{checkPostgresStandby, standbys(2, "on"), OK}, {checkPostgresStandby, standbys(1, "on"), Warning}, {checkPostgresStandby, standbys(2, "local"), Warning},
		{checkDurability, embedded("wal", "2"), OK}, {checkDurability, embedded("wal", "1"), Critical}, {checkDurability, embedded("delete", "2"), Critical},
		{checkDurability, embedded("wal", "2", network), Critical}, {checkDurability, embedded("wal", "2", store.Disk{}, network), OK},
	} {
		got := OK
		for _, f := range c.check(&facts{database: c.db}).findings {
			got = max(got, f.Severity)
		}
		require.Equal(t, c.want, got, "case %d", i)
	}
}
