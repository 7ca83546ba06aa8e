package pgtest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// Bouncer starts a PgBouncer in transaction mode in front of the server on that
// port, for the length of the test, and returns its own port. It hands a server
// connection to another client after every transaction. Without PgBouncer the
// test is skipped, but not in CI.
func Bouncer(t testing.TB, server uint16) int {
	t.Helper()
	return startPgBouncer(t, server, "transaction", 6)
}

// SessionBouncer is Bouncer in session mode: a client keeps its server connection.
func SessionBouncer(t testing.TB, server uint16) int {
	t.Helper()
	return startPgBouncer(t, server, "session", 50)
}

func startPgBouncer(t testing.TB, server uint16, mode string, size int) int {
	t.Helper()
	exectest.SkipIfShort(t)
	bin, err := exec.LookPath("pgbouncer")
	if err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatal("pgbouncer is missing: run `make deps`")
		}
		t.Skip("pgbouncer is not installed: `make deps` installs it")
	}
	dir, err := os.MkdirTemp("", "forgeyard-bouncer-")
	failOnError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	failOnError(t, os.Chmod(dir, 0o755))
	port, kept, err := freePort()
	failOnError(t, err)
	t.Cleanup(func() { kept.Close() })
	ini, users := filepath.Join(dir, "pgbouncer.ini"), filepath.Join(dir, "users.txt")
	failOnError(t, os.WriteFile(users, []byte("\"postgres\" \"\"\n"), 0o644))
	failOnError(t, os.WriteFile(ini, []byte(strings.Join([]string{
		"[databases]", fmt.Sprintf("* = host=127.0.0.1 port=%d", server), "[pgbouncer]", "listen_addr = 127.0.0.1",
		fmt.Sprintf("listen_port = %d", port), "unix_socket_dir =", "auth_type = trust", "auth_file = " + users, "pool_mode = " + mode,
		fmt.Sprintf("default_pool_size = %d", size), "max_client_conn = 500", "",
	}, "\n")), 0o644))
	cmd := exec.Command(bin, ini)
	log := &bytes.Buffer{}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: nonRootCredential(t)}
	failOnError(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if t.Failed() {
			t.Logf("pgbouncer: %s", log)
		}
	})
	waitUntilAccepting(t, fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable", port))
	return port
}

// waitUntilAccepting polls until the pooler responds: it has no other sign of readiness.
func waitUntilAccepting(t testing.TB, url string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		conn, err := pgx.Connect(ctx, url)
		if err == nil {
			conn.Close(ctx)
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("pgbouncer does not answer: %v", err)
		case <-tick.C:
		}
	}
}

// nonRootCredential is whom PgBouncer runs as: it refuses root.
func nonRootCredential(t testing.TB) *syscall.Credential {
	t.Helper()
	if os.Geteuid() != 0 {
		return nil
	}
	u, err := user.Lookup("postgres")
	failOnError(t, err)
	uid, err := strconv.Atoi(u.Uid)
	failOnError(t, err)
	gid, err := strconv.Atoi(u.Gid)
	failOnError(t, err)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}

func failOnError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("pgtest: %v", err)
	}
}
