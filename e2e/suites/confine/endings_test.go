package confine_test

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// This file runs the rows of endingrows_test.go: it ends a job, and asks whether the next one gets the scope.

type scopeState string

const (
	open    scopeState = "open"
	blocked scopeState = "blocked"
	// interrupted is blocked too, although each effect has an outcome.
	interrupted scopeState = "interrupted"
)

// ending is one job. It never retries a write.
type ending struct {
	name   string
	leaves scopeState
	script string // for `bash -e`, with the functions of testdata/endings.sh

	exitCode int         // unless the job is cancelled
	policy   scopePrefix // empty: the usual one
	command  string      // runs "$JOB" with the scope $SCOPE; empty: a confined run
	provider string      // that blocks the scope; empty: the one for every host
}

// The servers of endingServer, and HAProxy before them and Postgres.
const (
	plainURL = "http://api.shop.test:8000"
	tlsURL   = "https://api.shop.test:8001"
	http2URL = "https://api.shop.test:8002"

	// Its timeout is longer than a freeze of the machine. With nolinger it resets a connection instead of closing it.
	haproxyConfig = `defaults
	mode tcp
	timeout connect 1m
	timeout client 7s
	timeout server 7s
listen plain
	bind :8100
	server api 192.0.2.10:8000
listen tls
	bind :8101
	server api 192.0.2.10:8001
listen http2
	bind :8102
	server api 192.0.2.10:8002
listen tls-reset
	bind :8201
	option nolinger
	server api 192.0.2.10:8001
listen postgres-reset
	bind :6432
	option nolinger
	server db 192.0.2.10:5432
`
)

// endingsAtOnce does not follow -parallel, because the jobs mostly wait.
const endingsAtOnce = 8

func TestEndings_OfScripts(t *testing.T) {
	m := enterMachine(t, []string{"haproxy", "rsync", "nc", "node"}, "console=tcp://web1.shop.test:7003")
	if m == nil {
		return
	}
	m.run("install", "../../../sidecar/client/python/forgeyard.py", "/srv/scripts/")
	m.startEndingServers()
	table := newEndingTable(m)
	table.start("success with an idle timeout", listIdleTimeouts(), awaitExit)
	table.start("success", listSuccesses(), awaitExit)
	table.start("success with remote work", listSuccessesWithRemoteWork(), awaitExit)
	table.start("failure", listFailures(), awaitExit)
	table.start("failure with remote work", listFailuresWithRemoteWork(), awaitExit)
	table.start("cancel", listCancels(), cancelWhenStarted)
	table.start("cancel with remote work", listCancelsWithRemoteWork(), cancelWhenStarted)
	table.start("per-effect", listPerEffectEndings(), awaitExit)
	table.start("other client", listEndingsOfOtherClients(), awaitExit)
	table.rows.Wait()
}

func TestEndings_OfDocker(t *testing.T) {
	e := enterEngine(t, "docker=unix://"+engineSocket)
	if e == nil {
		return
	}
	table := newEndingTable(e.machine)
	table.start("exit", listDockerExits(), awaitExit)
	table.start("cancel", listDockerCancels(), cancelWhenStarted)
	table.rows.Wait()
}

type endingTable struct {
	*machine
	rows  sync.WaitGroup
	slots chan struct{}
}

func newEndingTable(m *machine) *endingTable {
	m.run("install", "testdata/endings.sh", "/srv/scripts/")
	return &endingTable{machine: m, slots: make(chan struct{}, endingsAtOnce)}
}

// start returns when the last of the rows has begun.
func (e *endingTable) start(group string, rows []ending, end func(*job, ending)) {
	for _, row := range rows {
		e.slots <- struct{}{}
		e.rows.Go(func() {
			defer func() { <-e.slots }()
			e.t.Run(group+"/"+row.name, func(t *testing.T) { e.checkRow(t, row, end) })
		})
	}
}

func (e *endingTable) checkRow(t *testing.T, row ending, end func(*job, ending)) {
	j := e.newJob(t)
	scope := string(cmp.Or(row.policy, usualPolicy)) + j.name
	command := cmp.Or(row.command, `forgeyard run --confine --scope $SCOPE --wait 2m -- bash -c "$JOB"`)
	script := fmt.Sprintf("set -e; cd %s; PATH=$PATH:/srv/scripts; . endings.sh\n%s", j.folder, row.script)
	j.startCommand(command, "SCOPE="+scope, "JOB="+script, fmt.Sprint("TEST_PID=", os.Getpid()), "DOCKER_HOST="+dockerHost,
		"PLAIN="+plainURL, "TLS="+tlsURL, "HTTP2="+http2URL)
	end(j, row)
	switch row.leaves {
	case open:
		j.requireNextJobExits(scope, 0)
	case blocked:
		j.requireBlockedBy(scope, cmp.Or(row.provider, "all"))
	case interrupted:
		j.requireNextJobExits(scope, exitBlocked)
		require.Contains(t, j.run("forgeyard", "explain", scope), "remote work that it has started may still be running")
	default:
		require.Fail(t, "the row does not say how it leaves its scope")
	}
}

func awaitExit(j *job, row ending) {
	j.waitUntil("the job has ended", j.hasEnded)
	exitCode := 0
	if exit, ok := errors.AsType[*exec.ExitError](j.Err()); ok {
		exitCode = exit.ExitCode()
	}
	require.Equal(j.t, row.exitCode, exitCode, j.Tail())
}

func cancelWhenStarted(j *job, _ ending) {
	j.waitUntil("the work has started", func() bool { return poll.ReadText(filepath.Join(j.folder, "started")) != "" || j.hasEnded() })
	require.False(j.t, j.hasEnded(), j.Tail())
	require.NoError(j.t, j.Signal(syscall.SIGTERM))
	j.waitUntil("the job has ended", j.hasEnded)
}

// startEndingServers adds servers that keep their connections alive.
func (m *machine) startEndingServers() {
	server := &http.Server{Handler: http.HandlerFunc(serveEnding), ErrorLog: log.New(io.Discard, "", 0)}
	m.t.Cleanup(func() { server.Close() })
	for port, protocol := range map[string]string{"8000": "", "8001": "http/1.1", "8002": "h2"} {
		var l net.Listener = m.servers.listen(serverNetwork, "192.0.2.10:"+port)
		if protocol != "" {
			l = tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{m.servers.certificate}, NextProtos: []string{protocol}})
		}
		go func() { _ = server.Serve(l) }() // it ends with the test
	}
	require.NoError(m.t, os.WriteFile("/run/haproxy.cfg", []byte(haproxyConfig), 0o600))
	m.startOnServers("haproxy", "Loading success", "haproxy", "-W", "-db", "-f", "/run/haproxy.cfg")
}

// serverTimeout is an input of the rows, and no wait for an event. It is longer than the silence after which the
// sidecar takes a caller for waiting, so a freeze of the machine changes no outcome.
const serverTimeout = time.Second

// serveEnding responds at once to /done. The paths that wait for their client to leave write the job's file "started".
func serveEnding(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // the client notices an error
	switch r.URL.Path {
	case "/done":
	case "/accept":
		w.WriteHeader(http.StatusAccepted)
	case "/drop":
		<-time.After(serverTimeout)
		panic(http.ErrAbortHandler)
	case "/hang":
		serveUntilClientLeaves(w, r, nil)
	case "/health": // the first try gets no response
		if poll.ReadText(r.Header.Get(startedFileHeader)) == "" {
			serveUntilClientLeaves(w, r, nil)
		}
	case "/rollout":
		serveRollout(w, r)
	case "/download":
		serveUntilClientLeaves(w, r, make([]byte, 16<<10))
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

// serveRollout starts the step "rollout" at a POST, and responds at once. A GET says whether that step has ended.
func serveRollout(w http.ResponseWriter, r *http.Request) {
	folder := r.URL.Query().Get("folder")
	if r.Method != http.MethodPost {
		fmt.Fprint(w, cmp.Or(poll.ReadText(folder+"/rollout-result"), "running\n"))
		return
	}
	rollout := exec.Command("sh", "-c", `/srv/scripts/step "$0" rollout; echo finished >"$0/rollout-result"`, folder)
	go func() { _ = rollout.Run() }() // the job waits for its result
	w.WriteHeader(http.StatusAccepted)
}

// startedFileHeader is set by testdata/endings.sh.
const startedFileHeader = "Started-File"

// serveUntilClientLeaves repeats a chunk, if there is one. It never ends its response: the sidecar would still read that.
func serveUntilClientLeaves(w http.ResponseWriter, r *http.Request, chunk []byte) {
	_ = os.WriteFile(r.Header.Get(startedFileHeader), []byte(r.Proto), 0o644) // the job waits for it
	for r.Context().Err() == nil {
		if chunk != nil {
			_, _ = w.Write(chunk) // an error ends the context
		}
		<-time.After(pollInterval)
	}
	panic(http.ErrAbortHandler)
}
