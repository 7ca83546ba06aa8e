package scenario_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/grpcguard"
	"github.com/forgeyard/concurrency/shared/guard/signed"
)

// asService makes the test's program a guarded service of the kind grpc or signed.
const asService = "FORGEYARD_TEST_SERVICE"

const guardedScope = "acme/environment:prod"

// serveGuarded serves on descriptor 3. The arguments are the file of its marks and, for the kind
// signed, the address and the CA of the authority.
func serveGuarded(kind string, args []string) error {
	listener, err := net.FileListener(os.NewFile(3, "listener"))
	if err != nil {
		return err
	}
	marks, err := guard.Open(args[0])
	if err != nil {
		return err
	}
	if kind == "grpc" {
		i := &grpcguard.Interceptor{Guard: guard.New(marks)}
		server := grpc.NewServer(grpc.ChainUnaryInterceptor(i.Unary))
		testpb.RegisterTestServiceServer(server, rollouts{})
		return server.Serve(listener)
	}
	keys, err := publishedKeys(args[1], args[2])
	if err != nil {
		return err
	}
	trusted := signed.Verifier{Keys: func() signed.Keys { return keys }, Clock: clock.System()}
	echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Header.Get(guard.HeaderSignature)) })
	return http.Serve(listener, guard.Handler(guard.New(marks), echo, nil, trusted.Check))
}

// rollouts accepts each call that its guard lets through.
type rollouts struct {
	testpb.UnimplementedTestServiceServer
}

func (rollouts) EmptyCall(context.Context, *testpb.Empty) (*testpb.Empty, error) {
	return &testpb.Empty{}, nil
}

// service is a guarded service as a process. Its address and its marks outlive the process.
type service struct {
	t        *testing.T
	address  string
	dir      string
	listener *os.File
}

func newService(t *testing.T) *service {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer listener.Close()
	file, err := listener.File()
	require.NoError(t, err)
	t.Cleanup(func() { file.Close() })
	return &service{t: t, address: listener.Addr().String(), dir: t.TempDir(), listener: file}
}

func (s *service) start(kind string, args ...string) *cluster.Process {
	s.t.Helper()
	p, err := cluster.Start(cluster.Command{
		Name:    kind,
		Path:    os.Args[0],
		Args:    append([]string{filepath.Join(s.dir, "marks.db")}, args...),
		Dir:     s.dir,
		Env:     []string{asService + "=" + kind},
		Prepare: func(cmd *exec.Cmd) { cmd.ExtraFiles = []*os.File{s.listener} },
	})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { p.Kill() })
	return p
}

// token is what a run has given its command.
type token struct{ epoch, lease string }

// whileHolding calls work while a run holds the scope, with the value of one of its variables.
func (b *bench) whileHolding(on *cluster.Sidecar, variable string, work func(value string)) token {
	b.t.Helper()
	run := b.startRun(on, "", "$FORGEYARD_EPOCH $FORGEYARD_LEASE $"+variable, "--scope", guardedScope, "--wait", "10m")
	said := strings.Fields(run.waitUntilStarted())
	require.Len(b.t, said, 3)
	work(said[2])
	run.requireExit(0)
	return token{said[0], said[1]}
}

func TestOnARunningStackAGRPCServiceRefusesAFormerHolder(t *testing.T) {
	t.Parallel()
	s := newService(t)
	process := s.start("grpc")
	b, one, other := twoNodes(t, nil, map[string]any{"name": "rollout", "url": "http://" + s.address, "profile": "grpc", "own_address": true})
	call := func(address string, pairs ...string) *status.Status {
		conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
		require.NoError(t, err)
		defer conn.Close()
		ctx := metadata.AppendToOutgoingContext(timeoutContext(t, waitTimeout), pairs...)
		_, err = testpb.NewTestServiceClient(conn).EmptyCall(ctx, &testpb.Empty{}, grpc.WaitForReady(true))
		return status.Convert(err)
	}
	accepted := func(address string) { require.NoError(t, call(address).Err()) }
	former := b.whileHolding(one, "FORGEYARD_ADDR_ROLLOUT", accepted)
	next := b.whileHolding(other, "FORGEYARD_ADDR_ROLLOUT", accepted)

	require.NoError(t, process.Kill())
	s.start("grpc")
	late := call(s.address, guard.HeaderScope, guardedScope, guard.HeaderToken, former.epoch, guard.HeaderLease, former.lease)
	require.Equal(t, codes.FailedPrecondition, late.Code())
	require.Contains(t, late.Message(), "is below "+next.epoch)
	require.Equal(t, codes.FailedPrecondition, call(s.address).Code(), "a call without a token")
	t.Logf("gRPC guard: two holders were accepted; after kill -9 and a restart, the service answers the first one with %s: %s", late.Code(), late.Message())
}

func TestOnARunningStackAServiceChecksSignedTokens(t *testing.T) {
	t.Parallel()
	s := newService(t)
	b, one, other := twoNodes(t, nil, map[string]any{"name": "plans", "url": "http://" + s.address, "fencing_signature": true})
	s.start("signed", b.Authority.OperatorAPI, b.Authority.CA)
	send := func(base string, header http.Header, want int) string {
		r, err := http.NewRequestWithContext(timeoutContext(t, waitTimeout), http.MethodPut, base+"/plans/prod", nil)
		require.NoError(t, err)
		r.Header = header
		resp, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Equal(t, want, resp.StatusCode, "%s", text)
		return string(text)
	}
	direct := func(of token, signature string, want int) string {
		header := http.Header{guard.HeaderScope: {guardedScope}, guard.HeaderToken: {of.epoch}, guard.HeaderLease: {of.lease}}
		if signature != "" {
			header.Set(guard.HeaderSignature, signature)
		}
		return send("http://"+s.address, header, want)
	}
	var signature string
	former := b.whileHolding(one, "FORGEYARD_URL_PLANS", func(base string) { signature = send(base, http.Header{}, http.StatusOK) })
	next := b.whileHolding(other, "FORGEYARD_URL_PLANS", func(base string) { send(base, http.Header{}, http.StatusOK) })

	require.Contains(t, direct(next, "", http.StatusForbidden), "untrusted-token")
	require.Contains(t, direct(next, signature, http.StatusForbidden), "untrusted-token")
	require.Contains(t, direct(former, signature, http.StatusPreconditionFailed), "stale-epoch")
	t.Logf("signed token: a service with the authority's public keys answers %s and %s through their sidecars with 200, "+
		"a token without its signature or with another one with 403, and the older signed token with 412", former.epoch, next.epoch)
}
