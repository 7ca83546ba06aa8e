package clients_test

import (
	"fmt"
	"io"
	"net/http"
	"path"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// compareWithDirect runs a script directly, and in a job after connect. It returns the common output.
func compareWithDirect(s *site, provider map[string]any, connect, script string) string {
	t := s.t
	t.Helper()
	want := s.runShell(script)
	stack := newStack(s, provider)
	holder := stack.startJob(t, joinLines(connect, script))
	code, printed := holder.runScript()
	holder.release()
	require.Zero(t, code, printed)
	require.Equal(t, want+"\n", printed)
	stack.startJob(t, "true").release() // no outcome is unknown
	return want
}

func TestBotocoreReadsTheSameMetadataAsDirectly(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "aws")
	s := newSite(t)
	rec := s.startRecorder(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["x-amz-meta-commit"], w.Header()["Content-Type"] = []string{"abc"}, nil
		io.WriteString(w, "<html>")
	}), true)
	s.setenv("SERVICE="+rec.url, "AWS_ENDPOINT_URL="+rec.url, "AWS_CA_BUNDLE="+rec.caFile)
	s.setDummyAWSAccount()
	printed := compareWithDirect(s, map[string]any{"name": "service", "url": rec.url, "profile": "s3", "ca_file": rec.caFile, "intercept": true},
		throughProxy, joinLines("aws s3api head-object --bucket plans --key a", "aws s3api get-object --bucket plans --key a copy", "cat copy"))
	require.Contains(t, printed, `"commit": "abc"`)
}

func TestDockerRunsAContainerAsDirectly(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "docker")
	s := newSite(t)
	rec := s.startRecorder(&mockEngine{}, false)
	s.setenv("DOCKER_HOST=tcp" + rec.url[len("http"):])
	printed := compareWithDirect(s, map[string]any{"name": "service", "url": rec.url, "own_socket": true, "routes": []any{
		map[string]any{"name": "attach", "path": "/{version}/containers/{id}/attach", "kind": "mutation", "upgrade": true},
	}}, `export DOCKER_HOST="unix://${FORGEYARD_ADDR_SERVICE:?}"`, `echo hello | docker run --rm -i shop cat || echo "exit code $?"`)
	require.Equal(t, "hello\nexit code 3\n", printed)
}

// mockEngine is a Docker engine with one container at a time, which copies its input and exits with 3.
type mockEngine struct {
	mu              sync.Mutex
	started, exited chan struct{}
}

func (e *mockEngine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	operation := path.Base(r.URL.Path)
	e.mu.Lock()
	if operation == "create" {
		e.started, e.exited = make(chan struct{}), make(chan struct{})
	}
	started, exited := e.started, e.exited
	e.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	switch operation {
	case "_ping":
		w.Header().Set("Api-Version", "1.47")
	case "create":
		w.WriteHeader(http.StatusCreated)
		io.WriteString(w, `{"Id":"c1"}`)
	case "attach":
		defer close(exited)
		attachContainer(w, started)
	case "wait": // the client starts the container only when it has this head
		http.NewResponseController(w).Flush()
		<-exited
		io.WriteString(w, `{"StatusCode":3}`)
	case "start":
		close(started)
		w.WriteHeader(http.StatusNoContent)
	default:
		http.NotFound(w, r)
	}
}

func attachContainer(w http.ResponseWriter, started <-chan struct{}) {
	conn, in, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	io.WriteString(conn, "HTTP/1.1 101 UPGRADED\r\nContent-Type: application/vnd.docker.multiplexed-stream\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
	<-started
	input, _ := io.ReadAll(in)
	fmt.Fprintf(conn, "\x01\x00\x00\x00\x00\x00\x00%c%s", len(input), input) // one short frame of stdout
}
