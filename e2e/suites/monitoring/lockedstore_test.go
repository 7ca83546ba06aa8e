package monitoring_test

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const lockedStoreText = "the store of the authority is too slow, or waits for a lock"

func TestLockedStore_IsNamedToJobsAndOperatorsOnPostgres(t *testing.T) {
	t.Parallel()
	s := newStack(t)
	server, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	url := server.URL("postgres")
	s.startReplica(cluster.Serving{PostgresURL: url})
	sidecar := s.startSidecar("node-a")
	s.Authority = s.startReplica(cluster.Serving{PostgresURL: url}) // It has no node.
	s.requireLockIsNamed(sidecar, "pgx", url, `LOCK TABLE scope`)
}

func TestLockedStore_IsNamedToJobsAndOperatorsOnSQLite(t *testing.T) {
	t.Parallel()
	s := newStack(t)
	s.startReplica(cluster.Serving{})
	address := "file:" + filepath.Join(s.Dir, "authority", "store", "authority.db") + "?_pragma=busy_timeout(60000)"
	s.requireLockIsNamed(s.startSidecar("node-a"), "sqlite", address, `DELETE FROM replica_note`)
}

func TestLockedStore_IsNamedToJobsThatRelease(t *testing.T) {
	t.Parallel()
	s := newStack(t)
	server, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	s.startReplica(cluster.Serving{PostgresURL: server.URL("postgres")})
	sidecar := s.startSidecar("node-a")
	forgeyard := s.Forgeyard()
	marker := filepath.Join(s.Dir, "locked")
	const work = `echo working >&2; until [ -e "$0" ]; do sleep 0.1; done`
	const steps = `eval "$("$1" acquire --scope acme/environment:acquire --for 5m)"; ` + work + `; "$1" release`
	jobs := []loggedJob{
		s.startLoggedJob(sidecar, forgeyard, "run", "--scope", "acme/environment:run", "--", "sh", "-c", work, marker),
		s.startLoggedJob(sidecar, "sh", "-c", steps, marker, forgeyard),
	}
	waitForLogs(t, jobs, "working")
	locker, err := s.openDatabase("pgx", server.URL("postgres")).BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = locker.ExecContext(t.Context(), `LOCK TABLE scope`)
	require.NoError(t, err)

	require.NoError(t, os.WriteFile(marker, nil, 0o600))
	waitForLogs(t, jobs, "the release waits: "+lockedStoreText)

	require.NoError(t, locker.Rollback())
	for _, job := range jobs {
		require.NoError(t, job.Wait())
	}
}

func waitForLogs(t *testing.T, jobs []loggedJob, text string) {
	t.Helper()
	for _, job := range jobs {
		waitUntil(t, job.String()+" prints "+text, func() (string, bool) {
			log := string(readFile(t, job.logPath))
			return log, strings.Contains(log, text)
		})
	}
}

func (s *stack) requireLockIsNamed(sidecar *cluster.Sidecar, driver, address, lock string) {
	t := s.t
	s.acquireScope(sidecar, "acme/environment:before")
	locker, err := s.openDatabase(driver, address).BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = locker.ExecContext(t.Context(), lock)
	require.NoError(t, err)

	forgeyard := s.Forgeyard()
	jobs := []loggedJob{
		s.startLoggedJob(sidecar, forgeyard, "run", "--scope", "acme/environment:run", "--wait", "5m", "--", "true"),
		s.startLoggedJob(sidecar, forgeyard, "acquire", "--scope", "acme/environment:acquire", "--wait", "5m", "--for", "5m"),
		s.startLoggedJob(sidecar, "python3", "-B", "-c", "import forgeyard\nwith forgeyard.hold('acme/environment:python', wait=300): pass"),
	}
	waitForLogs(t, jobs, lockedStoreText)
	code, out := s.RunAsOperator("--socket", sidecar.Socket, "run", "--scope", "acme/environment:now", "--", "true")
	require.Equal(t, 116, code, out)
	require.Contains(t, out, "was not granted: the store of the authority")
	require.NotContains(t, out, "sidecar status")
	require.NotContains(t, s.waitForFinding("the store is locked", "critical store: "), "node-a")

	require.NoError(t, locker.Rollback())
	for _, job := range jobs {
		err := job.Wait()
		log := string(readFile(t, job.logPath))
		require.NoError(t, err, log)
		require.Equal(t, 1, strings.Count(log, lockedStoreText), log)
	}
	waitUntil(t, "the store works again", func() (string, bool) {
		status, body := getFromOps(t, s.Authority.Ops, "/checks/store")
		return body, status == http.StatusOK
	})
}

type loggedJob struct {
	*exec.Cmd
	logPath string
}

func (s *stack) startLoggedJob(sidecar *cluster.Sidecar, program string, args ...string) loggedJob {
	log, err := os.CreateTemp(s.Dir, "job-*.log")
	require.NoError(s.t, err)
	defer log.Close()
	cmd := exec.CommandContext(s.t.Context(), program, args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "FORGEYARD_SOCKET=" + sidecar.Socket, "PYTHONPATH=" + root + "/sidecar/client/python"}
	cmd.Stderr = log
	require.NoError(s.t, cmd.Start())
	return loggedJob{Cmd: cmd, logPath: log.Name()}
}
