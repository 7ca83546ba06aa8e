package scale_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/grpcguard"
	"github.com/forgeyard/concurrency/shared/guard/s3pointer"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/guard/tfstate"
)

const guardedScope = "acme/infra-env:prod"

// holderToken is what a holder shows to a guard.
type holderToken struct {
	keys []guard.Key
	mark guard.Mark
}

// newTokens returns the token of the holder, and that of the holder before it.
func newTokens(b *testing.B) (current, stale holderToken) {
	keys := []guard.Key{{Scope: parseScope(b, guardedScope)}}
	return holderToken{keys, guard.Mark{Epoch: 7, Lease: "lease-7"}}, holderToken{keys, guard.Mark{Epoch: 6, Lease: "lease-6"}}
}

func (t holderToken) header() http.Header {
	h := http.Header{}
	guard.SetHeader(h, t.keys, t.mark)
	return h
}

func openGuard(b *testing.B) *guard.Guard {
	marks, err := guard.Open(filepath.Join(b.TempDir(), "marks.db"))
	require.NoError(b, err)
	b.Cleanup(func() { marks.Close() })
	return guard.New(marks)
}

// endpoint is a URL of a server on loopback.
type endpoint struct {
	b      *testing.B
	client *http.Client
	url    string
}

func startEndpoint(b *testing.B, handler http.Handler) endpoint {
	server := httptest.NewServer(handler)
	b.Cleanup(server.Close)
	return endpoint{b: b, client: server.Client(), url: server.URL + "/" + guardedScope}
}

// put fails unless the response has the status.
func (e endpoint) put(header http.Header, body []byte, status int) {
	request, err := http.NewRequestWithContext(e.b.Context(), http.MethodPut, e.url, bytes.NewReader(body))
	require.NoError(e.b, err)
	request.Header = header
	response, err := e.client.Do(request)
	require.NoError(e.b, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(e.b, err)
	require.Equal(e.b, status, response.StatusCode, "%s", text)
}

// putsWith returns the work of n small writes.
func (e endpoint) putsWith(header http.Header) work {
	return repeat(func() { e.put(header, []byte("plan"), http.StatusOK) })
}

// BenchmarkWayHandlerGuard writes to a service that does nothing, with plain and with signed tokens.
func BenchmarkWayHandlerGuard(b *testing.B) {
	current, stale := newTokens(b)
	service := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	plain := startEndpoint(b, service).putsWith(http.Header{})

	guarded := startEndpoint(b, guard.Handler(openGuard(b), service, nil))
	compare(b, comparison{
		name:         "Go handler: n writes",
		sizes:        tenfold(200),
		work:         guarded.putsWith(current.header()),
		baselineName: "no guard",
		baseline:     plain,
	})
	guarded.put(stale.header(), nil, http.StatusPreconditionFailed)

	header, verifier := signToken(b, current)
	verifying := startEndpoint(b, guard.Handler(openGuard(b), service, nil, verifier.Check))
	compare(b, comparison{
		name:         "signed tokens: n writes",
		sizes:        tenfold(200),
		work:         verifying.putsWith(header),
		baselineName: "no guard",
		baseline:     plain,
	})
	verifying.put(current.header(), nil, http.StatusForbidden)
}

func signToken(b *testing.B, t holderToken) (http.Header, signed.Verifier) {
	keyFile, err := signed.NewKeyFile()
	require.NoError(b, err)
	signer, err := signed.ParseSigner(keyFile)
	require.NoError(b, err)
	signature, err := signer.Sign(signed.Grant{
		Authority: "authority",
		Scope:     t.keys[0].Scope,
		Slots:     []uint32{0},
		Epoch:     t.mark.Epoch,
		Lease:     t.mark.Lease,
		Node:      "runner",
		Expires:   time.Now().Add(5 * time.Minute),
	})
	require.NoError(b, err)
	header := t.header()
	header.Set(guard.HeaderSignature, signature)
	keys := signer.Public()
	return header, signed.Verifier{Keys: func() signed.Keys { return keys }, Clock: clock.System()}
}

// BenchmarkWayGRPCGuard calls the health service, whose method counts as a write.
func BenchmarkWayGRPCGuard(b *testing.B) {
	current, stale := newTokens(b)
	interceptor := &grpcguard.Interceptor{Guard: openGuard(b)}
	guarded := startHealthService(b, grpc.UnaryInterceptor(interceptor.Unary))
	plain := startHealthService(b)
	compare(b, comparison{
		name:  "gRPC guard: n calls",
		sizes: tenfold(200),
		work: repeat(func() {
			_, err := guarded.Check(grpcguard.Outgoing(b.Context(), current.keys, current.mark), &healthpb.HealthCheckRequest{})
			require.NoError(b, err)
		}),
		baselineName: "no guard",
		baseline: repeat(func() {
			_, err := plain.Check(b.Context(), &healthpb.HealthCheckRequest{})
			require.NoError(b, err)
		}),
	})
	_, err := guarded.Check(grpcguard.Outgoing(b.Context(), stale.keys, stale.mark), &healthpb.HealthCheckRequest{})
	require.Error(b, err)
}

func startHealthService(b *testing.B, options ...grpc.ServerOption) healthpb.HealthClient {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	server := grpc.NewServer(options...)
	healthpb.RegisterHealthServer(server, health.NewServer())
	go func() { _ = server.Serve(listener) }() // after an error the calls fail
	b.Cleanup(server.Stop)
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(b, err)
	b.Cleanup(func() { conn.Close() })
	return healthpb.NewHealthClient(conn)
}

const repositoriesScript = `
git init -q work
for name in plain guarded; do
	git init -q --bare $name.git
	git -C $name.git config receive.advertisePushOptions true
done
printf '#!/bin/sh\nexec forgeyard guard pre-receive refs/heads/main=acme/merge-target:main\n' >guarded.git/hooks/pre-receive
chmod +x guarded.git/hooks/pre-receive
`

// BenchmarkWayGitHook commits, and pushes to a repository on the same machine.
func BenchmarkWayGitHook(b *testing.B) {
	r := startRunner(b)
	r.Env = append(r.Env, "GIT_CONFIG_GLOBAL=/dev/null")
	timeCommand(b, r.script(repositoriesScript, 1))
	push := func(repository string, token int) string {
		const commit = `git -C work -c user.name=ci -c user.email=ci@example.com commit -q --allow-empty -m change`
		const push = `git -C work push -q -o fence=acme/merge-target:main,%d,lease ../%s.git HEAD:refs/heads/main`
		return commit + "; " + fmt.Sprintf(push, token, repository) + "; echo ok"
	}
	compare(b, comparison{
		name:         "git hook: n commits and pushes",
		sizes:        tenfold(1),
		work:         r.printsOK(inLoop(push("guarded", 7))),
		baselineName: "no hook",
		baseline:     r.printsOK(inLoop(push("plain", 7))),
	})
	require.Error(b, r.script(push("guarded", 6), 1).Run(), "a stale push")
}

// BenchmarkWayTerraformState replaces a state by one with the next serial.
func BenchmarkWayTerraformState(b *testing.B) {
	current, stale := newTokens(b)
	states, err := tfstate.Open(filepath.Join(b.TempDir(), "states.db"), nil)
	require.NoError(b, err)
	b.Cleanup(func() { states.Close() })
	serial := 0
	writesState := func(to endpoint) work {
		return func(megabytes int) time.Duration {
			serial++
			state := formatState(serial, megabytes)
			began := time.Now()
			to.put(current.header(), state, http.StatusOK)
			return time.Since(began)
		}
	}
	guarded := startEndpoint(b, states)
	compare(b, comparison{
		name:         "Terraform state: a write of n MB",
		sizes:        tenfold(1),
		work:         writesState(guarded),
		baselineName: "a file, with fsync",
		baseline:     writesState(startEndpoint(b, newFileWriter(b))),
		rounds:       7,
	})
	guarded.put(stale.header(), nil, http.StatusPreconditionFailed)
	guarded.put(current.header(), formatState(1, 1), http.StatusConflict)
}

// formatState has the order of keys that Terraform writes.
func formatState(serial, megabytes int) []byte {
	const resource = `{"type": "aws_instance", "name": "web", "instances": [{"attributes": {"id": "i-0123456789", "port": 443}}]}`
	resources := strings.Repeat(resource+",\n", megabytes*megabyte/len(resource))
	return fmt.Appendf(nil, `{"version": 4, "serial": %d, "lineage": "shop", "resources": [%s{}]}`, serial, resources)
}

// newFileWriter stores the body of each request in one file.
func newFileWriter(b *testing.B) http.HandlerFunc {
	path := filepath.Join(b.TempDir(), "state")
	store := func(body io.Reader) error {
		file, err := os.Create(path)
		if err != nil {
			return err
		}
		defer file.Close()
		if _, err := io.Copy(file, body); err != nil {
			return err
		}
		return file.Sync()
	}
	return func(w http.ResponseWriter, r *http.Request) {
		if err := store(r.Body); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}
}

// BenchmarkWayS3Pointer moves a pointer in a stand-in for S3.
func BenchmarkWayS3Pointer(b *testing.B) {
	current, stale := newTokens(b)
	bucket := startEndpoint(b, &s3Object{})
	pointer := s3pointer.Pointer{URL: bucket.url, Do: bucket.client.Do}
	release := 0
	compare(b, comparison{
		name:  "S3 pointer: n moves",
		sizes: tenfold(50),
		work: repeat(func() {
			release++
			require.NoError(b, pointer.Point(b.Context(), current.keys, current.mark, fmt.Sprint(release)))
		}),
		baselineName: "plain PUT",
		baseline:     startEndpoint(b, &s3Object{}).putsWith(http.Header{}),
	})
	require.ErrorIs(b, pointer.Point(b.Context(), stale.keys, stale.mark, "stale"), guard.ErrStale)
	live, err := pointer.Target(b.Context())
	require.NoError(b, err)
	require.Equal(b, fmt.Sprint(release), live)
}

// s3Object is one object in memory, with the conditional writes of S3.
type s3Object struct {
	mu      sync.Mutex
	content []byte
	etag    string // empty: it does not exist
}

func (o *s3Object) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	match := r.Header.Get("If-Match")
	mustBeNew := r.Header.Get("If-None-Match") == "*"
	switch {
	case r.Method == http.MethodGet && o.etag == "":
		http.Error(w, "NoSuchKey", http.StatusNotFound)
	case r.Method == http.MethodGet:
		w.Header().Set("ETag", o.etag)
		_, _ = w.Write(o.content) // the client notices a failure
	case mustBeNew && o.etag != "", match != "" && match != o.etag:
		http.Error(w, "PreconditionFailed", http.StatusPreconditionFailed)
	default:
		o.content = body
		o.etag = fmt.Sprintf(`"%x"`, sha256.Sum256(body))
		w.Header().Set("ETag", o.etag)
	}
}
