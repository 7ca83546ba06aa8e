package authority

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/host/atomicfile/disktest"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// testSite is an authority as init makes it. It keeps its ports over restarts.
type testSite struct {
	t     *testing.T
	cfg   Config
	admin context.Context

	// Of the last start.
	*Authority
	pb.SiteServiceClient
	scopes pb.ConcurrencyServiceClient
	at     Addresses
	tls    *tls.Config
	logs   *observer.ObservedLogs
	stop   func()
}

func onBothStores(t *testing.T, test func(t *testing.T, kind string)) {
	t.Parallel()
	onBothStoresInTurn(t, func(t *testing.T, kind string) {
		t.Parallel()
		test(t, kind)
	})
}

func onBothStoresInTurn(t *testing.T, test func(t *testing.T, kind string)) {
	for _, kind := range []string{StoreSQLite, StorePostgres} {
		t.Run(kind, func(t *testing.T) { test(t, kind) })
	}
}

func newTestSite(t *testing.T, kind, name string) *testSite {
	t.Helper()
	exectest.SkipIfShort(t)
	hosts, err := setup.ParseHosts(nil)
	require.NoError(t, err)
	o := setup.Options{Dir: t.TempDir(), DataDir: newDirInMemory(t), Hosts: hosts, Admin: "admin", Site: name, Now: time.Now()}
	if kind == StorePostgres {
		o.StoreURL = pgtest.Database(t)
	}
	require.NoError(t, setup.Make(o))
	s := &testSite{t: t, cfg: DefaultConfig()}
	require.NoError(t, conffile.Load(&s.cfg, conffile.Sources{Path: o.In(setup.ConfigFile)}))
	s.cfg.Listen = ListenConfig{Nodes: "127.0.0.1:0", OperatorAPI: "127.0.0.1:0", Ops: "127.0.0.1:0"}
	// Sites then talk every 5 s. With much faster sweeps, the idle sites of a few tests fill a core under -race.
	s.cfg.Timing.Sweep = 500 * time.Millisecond
	require.NoError(t, Migrate(t.Context(), s.cfg, io.Discard))
	token, err := os.ReadFile(o.In("admin.token"))
	require.NoError(t, err)
	s.admin = metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+strings.TrimSpace(string(token)))
	return s
}

// newDirInMemory keeps a store off the disk that all tests share. A site that needs more than 3 s for the
// commits of a response counts as down.
func newDirInMemory(t *testing.T) string {
	t.Helper()
	dir, _ := disktest.DirInMemory(t)
	return dir
}

// start stops what runs, so it also restarts.
func (s *testSite) start() *testSite {
	s.t.Helper()
	if s.stop != nil {
		s.stop()
	}
	core, logs := observer.New(zap.InfoLevel)
	a, err := New(s.cfg, zap.New(core))
	require.NoError(s.t, err)
	a.Prefer(s.at)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- a.Run(ctx) }()
	select {
	case s.at = <-a.Serving():
	case err := <-done:
		s.t.Fatalf("the authority has ended: %v", err)
	}
	pool, err := identity.LoadPool(s.cfg.TLS.CA)
	require.NoError(s.t, err)
	s.tls = identity.ClientTLS(nil, pool, "localhost")
	conn, err := grpc.NewClient(s.at.OperatorAPI, grpc.WithTransportCredentials(credentials.NewTLS(s.tls)))
	require.NoError(s.t, err)
	s.Authority = a
	s.logs = logs
	s.SiteServiceClient = pb.NewSiteServiceClient(conn)
	s.scopes = pb.NewConcurrencyServiceClient(conn)
	s.stop = sync.OnceFunc(func() {
		conn.Close()
		cancel()
		assert.NoError(s.t, <-done)
	})
	s.t.Cleanup(s.stop)
	s.t.Cleanup(func() { s.printLogIfFailed(logs) })
	return s
}

func (s *testSite) printLogIfFailed(logs *observer.ObservedLogs) {
	if !s.t.Failed() {
		return
	}
	for _, line := range logs.All() {
		s.t.Log(s.cfg.Site.Name, line.Time.Format(time.StampMilli), line.Message, line.ContextMap())
	}
}

// eventually repeats a check: sites talk in the background, and a busy machine lets a call time out.
func eventually(t *testing.T, check func(require.TestingT)) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) { check(c) }, time.Minute, 20*time.Millisecond)
}

func (s *testSite) sites(t require.TestingT) *pb.ListSitesResponse {
	list, err := s.ListSites(s.admin, &pb.ListSitesRequest{})
	require.NoError(t, err)
	return list
}

func (s *testSite) introduction() *pb.MeetSiteRequest {
	return &pb.MeetSiteRequest{Name: s.cfg.Site.Name, Address: s.at.OperatorAPI, Code: s.sites(s.t).GetCode()}
}

func (s *testSite) add(other *testSite) {
	s.t.Helper()
	in := other.introduction()
	eventually(s.t, func(t require.TestingT) {
		_, err := s.AddSite(s.admin, in)
		require.NoError(t, err)
	})
}

// pair returns east, which owns acme/*, and its standby west.
func pair(t *testing.T, kind string) (east, west *testSite) {
	t.Helper()
	east, west = newTestSite(t, kind, "east").start(), newTestSite(t, kind, "west").start()
	east.add(west)
	in := east.introduction()
	eventually(t, func(t require.TestingT) {
		_, err := west.JoinSite(west.admin, in)
		require.NoError(t, err)
	})
	eventually(t, func(t require.TestingT) {
		_, err := east.NameStandby(east.admin, &pb.NameStandbyRequest{Pattern: "acme/*", Site: "west", Reason: "a test"})
		require.NoError(t, err)
	})
	east.awaitServing()
	return east, west
}

func (s *testSite) acme(t require.TestingT) *pb.Domain {
	got, err := s.GetDomain(s.admin, &pb.GetDomainRequest{Pattern: "acme/*"})
	require.NoError(t, err)
	return got.GetDomain()
}

// awaitServing waits until the standby has answered.
func (s *testSite) awaitServing() {
	s.t.Helper()
	eventually(s.t, func(t require.TestingT) {
		d := s.acme(t)
		require.Equal(t, "ok", d.GetCondition(), d.GetState())
	})
}

// call is a request without a token.
func (s *testSite) call(t require.TestingT, method, path, body string) (int, string) {
	r, err := http.NewRequestWithContext(s.t.Context(), method, "https://"+s.at.OperatorAPI+path, strings.NewReader(body))
	require.NoError(t, err)
	transport := &http.Transport{TLSClientConfig: s.tls.Clone(), ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(r)
	require.NoError(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return response.StatusCode, string(text)
}
