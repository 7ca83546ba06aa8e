package failover_test

import (
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/device"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/loopssh"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// serveSSH runs the sshd $1 from the current folder. $0 is the port.
const serveSSH = loopssh.SetUpScript + `
echo "SetEnv HOME=$PWD RECORDS=$PWD" >>sshd_config
echo "KexAlgorithms curve25519-sha256" >>ssh_config
exec "$1" -D -e -f "$PWD/sshd_config"`

// targets are the servers that jobs reach over raw connections, all on loopback.
type targets struct {
	t        *testing.T
	records  string // a folder with one file for each job, and in it one line for each step that has arrived
	httpsURL string
	database string // the URL of a Postgres server that takes no part in the incidents
	board    string // its address
	lab      device.Lab
}

func startTargets(t *testing.T) *targets {
	dir := shortdir.NewForLogs(t)
	require.NoError(t, os.Chmod(dir, 0o711))
	s := &targets{t: t, records: filepath.Join(dir, "records"), database: pgtest.Database(t)}
	createPostgresDir(t, s.records)
	s.startSSH()
	s.startHTTPS()
	s.runSQL("CREATE TABLE step (n integer)")

	listener, err := net.Listen("tcp", loopbackAddress(0))
	require.NoError(t, err)
	s.board = listener.Addr().String()
	t.Cleanup(s.lab.Serve(listener, "board").Close)
	return s
}

// startSSH runs sshd without root, so that it needs no file of the machine.
func (s *targets) startSSH() {
	asUser := func(c *exec.Cmd) { c.Dir, c.SysProcAttr.Credential = s.records, postgresCredential(s.t) }
	sshd := startProcess(s.t, cluster.Command{
		Name:    "sshd",
		Path:    "sh",
		Dir:     s.records,
		Prepare: asUser,
		Args:    []string{"-ec", serveSSH, fmt.Sprint(reservePort(s.t)), fixture.FindProgram(s.t, "sshd")},
	})
	waitUntil(s.t, "sshd listens", func() bool {
		require.False(s.t, hasEnded(sshd), sshd.Tail())
		return strings.Contains(sshd.Tail(), "Server listening")
	})
}

func (s *targets) startHTTPS() {
	server := httptest.NewTLSServer(http.HandlerFunc(s.recordRequest))
	s.t.Cleanup(server.Close)
	s.httpsURL = server.URL
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	require.NoError(s.t, os.WriteFile(filepath.Join(s.records, "ca.pem"), certificate, 0o600))
}

// recordRequest adds the body to the record of the job that the path names.
func (s *targets) recordRequest(_ http.ResponseWriter, r *http.Request) {
	record, err := os.OpenFile(filepath.Join(s.records, filepath.Base(r.URL.Path)), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if !assert.NoError(s.t, err) {
		return
	}
	defer record.Close()
	body, err := io.ReadAll(r.Body)
	assert.NoError(s.t, err)
	_, err = fmt.Fprintf(record, "%s\n", body)
	assert.NoError(s.t, err)
}

func (s *targets) listProviders() []cluster.Provider {
	return []cluster.Provider{
		{Name: "all", URL: "connect://*"},
		{Name: "console", URL: "tcp://" + s.board, Scopes: []string{"acme/device:*"}},
	}
}

// jobEnv tells a job where the servers are.
func (s *targets) jobEnv() []string {
	return []string{"RECORDS=" + s.records, "HTTPS_URL=" + s.httpsURL, "DATABASE_URL=" + s.database}
}

func (s *targets) readRecord(job string) []string {
	return strings.Fields(poll.ReadText(filepath.Join(s.records, job)))
}

// readConsole returns the lines that the board has got since its console was last opened.
func (s *targets) readConsole(string) (lines []string) {
	for _, e := range s.lab.Log() {
		if e.Text == "console:" {
			lines = nil
		} else if step, ok := strings.CutPrefix(e.Text, "step "); ok {
			lines = append(lines, step)
		}
	}
	return lines
}

// runSQL returns the values of the result.
func (s *targets) runSQL(query string) []string {
	out, err := exec.CommandContext(s.t.Context(), fixture.FindProgram(s.t, "psql"), "-XAtq", "-c", query, s.database).CombinedOutput()
	require.NoError(s.t, err, "%s", out)
	return strings.Fields(string(out))
}
