package runners_test

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

// newHostedJob returns a job on a machine without a sidecar, and the inputs that start one.
func (s *site) newHostedJob(t *testing.T, scope, tokenFile string) (*job, inputs) {
	t.Helper()
	j := s.newJob(t)
	j.env = append(j.env, "FORGEYARD_SOCKET="+j.path("none.sock"))
	j.writeYAML("sidecar.yaml", map[string]any{"session": longSession, "authority": map[string]any{
		"addresses": []string{s.Authority.Nodes}, "people_address": s.Authority.OperatorAPI, "ca_file": s.Authority.CA, "join_token_file": tokenFile,
	}})
	return j, inputs{"scope": scope, "sidecar-config": j.path("sidecar.yaml")}
}

// sidecarFiles returns the files with this name of the sidecars that the action has started.
func (j *job) sidecarFiles(name string) []string {
	found, _ := filepath.Glob(j.path("tmp/forgeyard-*/" + name)) // the pattern is well formed
	return found
}

func TestTheActionStartsASidecarWhereNoneRuns(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	t.Run("act", func(t *testing.T) {
		t.Parallel()
		j, with := s.newHostedJob(t, "acme/environment:act", s.Authority.JoinTokenFile)
		j.startAct(with).awaitLog(holding)
		s.requireHeld(t, with["scope"])
		require.Len(t, j.sidecarFiles("sidecar.sock"), 1)
		j.finishWork(0)
		require.True(t, j.awaitExit())
		require.Empty(t, j.sidecarFiles("data"))
		s.requireFree(t, with["scope"])
	})
	t.Run("kill", func(t *testing.T) {
		t.Parallel()
		j, with := s.newHostedJob(t, "acme/environment:kill", s.Authority.JoinTokenFile)
		j.startWorker([]inputs{with}, work).awaitLog(holding)
		j.signal(syscall.SIGKILL)
		j.awaitExit()
		s.requireInterrupted(t, with["scope"])
		require.Eventually(t, func() bool {
			conn, err := net.Dial("unix", j.sidecarFiles("sidecar.sock")[0])
			if err == nil {
				conn.Close()
			}
			return err != nil
		}, waitTimeout, pollInterval, "the sidecar ends")
	})
	t.Run("shutdown", func(t *testing.T) {
		t.Parallel()
		j, with := s.newHostedJob(t, "acme/environment:shutdown", s.Authority.JoinTokenFile)
		j.startWorker([]inputs{with}, interruptibleWork).awaitLog(holding)
		j.signal(syscall.SIGTERM)
		j.awaitNoProcesses()
		require.Equal(t, ending{reason: lease.CallerGone}, s.awaitEnding(t, with["scope"]))
	})
	t.Run("without a scope", func(t *testing.T) {
		t.Parallel()
		j, with := s.newHostedJob(t, "", s.Authority.JoinTokenFile)
		require.True(t, j.startWorker([]inputs{with, with}, "forgeyard run --scope acme/environment:later -- true").awaitExit())
		require.Equal(t, 1, strings.Count(j.readLog(), "a sidecar runs already"))
		require.Empty(t, j.sidecarFiles("data"))
	})
	t.Run("invalid configuration", func(t *testing.T) {
		t.Parallel()
		j, with := s.newHostedJob(t, "acme/environment:invalid", "")
		j.writeYAML("sidecar.yaml", map[string]any{"authorty": "x"})
		require.False(t, j.startWorker([]inputs{with}, work).awaitExit())
		require.Regexp(t, `::error::sidecar-config .*has not become ready.*authorty`, j.readLog())
		require.Empty(t, j.sidecarFiles("log"))
	})
}

// The mock issues the join token of the authority, so the sidecar joins only with what the action has fetched.
func TestTheActionJoinsWithTheIdentityTokenOfTheJob(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	text, err := os.ReadFile(s.Authority.JoinTokenFile)
	require.NoError(t, err)
	token := strings.TrimSpace(string(text))
	var requests atomic.Int32
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "2.0", r.URL.Query().Get("api-version"))
		assert.Equal(t, "forgeyard&co", r.URL.Query().Get("audience"))
		switch {
		case r.Header.Get("Authorization") != "Bearer of-the-job":
			w.WriteHeader(http.StatusForbidden)
		case requests.Add(1) == 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			assert.NoError(t, json.NewEncoder(w).Encode(map[string]string{"value": token}))
		}
	}))
	t.Cleanup(issuer.Close)
	start := func(bearer string) *job {
		j, with := s.newHostedJob(t, "acme/environment:prod", "/does/not/exist")
		with["audience"], with["node-prefix"] = "forgeyard&co", "deployer-"
		j.env = append(j.env, "ACTIONS_ID_TOKEN_REQUEST_URL="+issuer.URL+"/token?api-version=2.0", "ACTIONS_ID_TOKEN_REQUEST_TOKEN="+bearer)
		return j.startWorker([]inputs{with}, "forgeyard sidecar status", work)
	}

	j := start("of-the-job").awaitLog(holding)
	info, err := os.Stat(j.sidecarFiles("join.token")[0])
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())
	j.finishWork(0)
	require.True(t, j.awaitExit())
	require.Contains(t, j.readLog(), "deployer-77-")
	require.Contains(t, j.readLog(), "::add-mask::"+token+"\n")
	require.Equal(t, 1, strings.Count(j.readLog(), token))
	require.Empty(t, j.sidecarFiles("join.token"))

	for bearer, message := range map[string]string{"": `add "id-token: write"`, "wrong": "status 403"} {
		j := start(bearer)
		require.False(t, j.awaitExit())
		require.Contains(t, j.readLog(), message)
	}
}
