package scenario_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/provider"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// One CA follows another while controllers write: every node renews over its
// tunnel, the former CA is retired, and no hold notices.
func TestACARotationUnderLoadLosesNoHold(t *testing.T) {
	t.Parallel()
	b := startDev(t)
	u := &upgrade{t: t, provider: provider.New()}
	srv := httptest.NewServer(u.provider)
	t.Cleanup(srv.Close)
	u.sidecar = b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession(), Providers: []cluster.Provider{{Name: "plans", URL: srv.URL}}})
	require.NoError(t, u.sidecar.Stop())
	b.backdateCertificate(u.sidecar, 2*time.Hour) // one of this minute is not asked to renew
	require.NoError(t, u.sidecar.Restart(t.Context()))
	u.startWriters()

	former := b.issuerOf("node-a")
	b.whileStopped(func() { b.runCACommand("rotate") })
	for ctx := timeoutContext(t, time.Minute); b.issuerOf("node-a") == former; {
		require.NoError(t, ctx.Err(), "the node does not renew")
	}
	u.goesOn()
	b.whileStopped(func() { b.runCACommand("retire") })
	u.goesOn()
	u.checkWrites()
}

// decisionSetups are the ways in which a decision about a node can reach it.
func decisionSetups() map[string]func(*testing.T) (b *bench, decides *cluster.Authority) {
	alone := func(store string) func(*testing.T) (*bench, *cluster.Authority) {
		return func(t *testing.T) (*bench, *cluster.Authority) {
			b := startBench(t, store)
			return b, b.Authority
		}
	}
	return map[string]func(*testing.T) (*bench, *cluster.Authority){
		"sqlite": alone("sqlite"), "postgres": alone("postgres"),
		"postgres, by a replica that it is not connected to": func(t *testing.T) (*bench, *cluster.Authority) {
			url := pgtest.Database(t)
			b := serveOn(t, url)
			return b, b.StartAuthority(cluster.Serving{PostgresURL: url, Policy: noInspectionPolicy()})
		},
	}
}

// FC-81: what runs through the proxy of a revoked node ends within a second.
// Its scope goes to another node, not before its time is over; restored, it
// works again.
func TestFC81_ARevokedNodeIsCutWithinASecondAndAnotherWorksOn(t *testing.T) {
	t.Parallel()
	for name, serve := range decisionSetups() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, decides := serve(t)
			arrived, over := make(chan struct{}), make(chan time.Time, 1)
			stuck := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				close(arrived)
				<-r.Context().Done()
				over <- time.Now()
			}))
			t.Cleanup(stuck.Close)
			// A node that would notice by its heartbeats only after much longer.
			session := longSession()
			session.Interval = 6 * time.Second
			first := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: session, Settle: time.Second, Providers: []cluster.Provider{{Name: "console", URL: stuck.URL}}})
			second := b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: longSession()})
			held := acquireMergeTarget(t, first, "merge-controller")
			go sendHangingRequest(held.GetBaseUrls()["console"] + "/session")
			<-arrived
			b.MustRun("concurrency", "nodes", "revoke", "node-a", "--reason", "stolen in the night", "-c", decides.OperatorConfig)
			decided := time.Now()
			select {
			case at := <-over:
				t.Logf("cut %s after the decision", at.Sub(decided).Round(time.Millisecond))
				require.Less(t, at.Sub(decided), session.Interval/2, "a second on a machine that has time; no heartbeat said it")
			case <-timeoutContext(t, 20*time.Second).Done():
				require.FailNow(t, "it runs on")
			}
			b.partsWith(first)
			next := acquireMergeTarget(t, second, "merge-controller-2")
			require.Greater(t, next.GetEpoch(), held.GetEpoch())
			require.Contains(t, b.MustRun("concurrency", "nodes"), "stolen in the night")

			b.MustRun("concurrency", "nodes", "restore", "node-a", "--reason", "found in the morning")
			_, err := first.Local().Acquire(timeoutContext(t, time.Minute), &pb.HoldRequest{
				Scope: "acme/merge-target:other",
				Wait:  durationpb.New(30 * time.Second),
				Pid:   int32(os.Getpid()),
			})
			require.NoError(t, err)
		})
	}
}

// sendHangingRequest waits for an answer that does not come.
func sendHangingRequest(url string) {
	req, err := http.NewRequest(http.MethodPost, url, nil)
	if err != nil {
		return // the test waits in vain, and says so
	}
	if resp, err := http.DefaultClient.Do(req); err == nil { // it is cut
		resp.Body.Close()
	}
}

// partsWith looks at a node that was revoked.
func (b *bench) partsWith(s *cluster.Sidecar) {
	t := b.t
	t.Helper()
	status, err := s.Local().Status(t.Context())
	require.NoError(t, err)
	require.Len(t, status.GetHolds(), 1)
	require.Equal(t, "lost", status.GetHolds()[0].GetState())
	require.Equal(t, "revoked", status.GetHolds()[0].GetReason())
	require.Contains(t, status.GetHolds()[0].GetDetail(), "by person:admin")
	_, err = s.Local().Acquire(timeoutContext(t, time.Minute), &pb.HoldRequest{Scope: "acme/merge-target:other", Wait: durationpb.New(time.Second)})
	require.Error(t, err, "a scope that is free, but not for a node that is revoked")
}

// A node that was away for longer than its certificate lasts says so. With a
// join token that is good it is back after a start, without one it is not.
func TestAnExpiredNodeEnrolsAgainOrSaysWhy(t *testing.T) {
	t.Parallel()
	b := startDev(t)
	s := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	require.NoError(t, s.Stop())
	b.backdateCertificate(s, 31*24*time.Hour)
	token, err := os.ReadFile(b.Authority.JoinTokenFile)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(b.Authority.JoinTokenFile, []byte("spent"), 0o600))
	err = s.Restart(t.Context())
	require.ErrorContains(t, err, "the certificate of node node-a expired on")
	require.ErrorContains(t, err, "enrol again with a fresh join token")
	require.ErrorContains(t, err, "join token unknown, spent or expired")
	for _, wayIn := range []string{
		"forgeyard run --scope acme/environment:prod true",
		"forgeyard acquire --for 1h --scope acme/environment:prod",
		"forgeyard sidecar status",
		"forgeyard-sidecar status",
		`PYTHONPATH=../../../sidecar/client/python python3 -Bc 'import forgeyard; forgeyard.hold("acme/environment:prod").__enter__()'`,
	} {
		said := b.runScriptAsJob(s, 0, "! "+wayIn)
		require.Contains(t, said, "the certificate of node node-a expired on", wayIn)
		require.NotContains(t, said, "forgeyard dev", wayIn)
	}

	require.NoError(t, os.WriteFile(b.Authority.JoinTokenFile, token, 0o600))
	require.NoError(t, s.Restart(t.Context()))
	acquireMergeTarget(t, s, "merge-controller")
	require.Contains(t, b.MustRun("concurrency", "audit"), "node-enrolled")
}

// A sidecar that stops with nothing in its hands leaves its name free at once:
// the node may come back from another directory, which nobody could resume
// from.
func TestANodeThatStoppedIdleComesBackAtOnceFromAnotherDirectory(t *testing.T) {
	t.Parallel()
	b := startBench(t, "sqlite")
	first := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	held := acquireMergeTarget(t, first, "merge-controller")
	_, err := first.Local().Release(t.Context(), held.GetHoldKey())
	require.NoError(t, err)
	second, err := first.Clone("elsewhere")
	require.NoError(t, err)
	require.NoError(t, second.Forget())
	require.NoError(t, first.Stop())
	require.NoError(t, second.Restart(t.Context()))
	t.Cleanup(func() { second.Kill() })
	began := time.Now()
	acquireMergeTarget(t, second, "merge-controller")
	require.Less(t, time.Since(began), longSession().TTL, "it waited for its own former session")
}

// startDev serves an authority that makes its own CA, so that nodes enrol.
func startDev(t *testing.T) *bench {
	t.Helper()
	return startDevWith(t, noInspectionPolicy())
}

func startDevWith(t *testing.T, rules map[string]any) *bench {
	t.Helper()
	b := &bench{Stack: fixture.New(t), t: t}
	policy, err := json.Marshal(rules) // JSON is YAML
	require.NoError(t, err)
	b.StartDevAuthority(string(policy))
	return b
}

// whileStopped does something to the files of the authority.
func (b *bench) whileStopped(do func()) {
	b.t.Helper()
	require.NoError(b.t, b.Authority.Stop())
	do()
	require.NoError(b.t, b.Authority.Restart(b.t.Context()))
}

func (b *bench) runCACommand(verb string) {
	b.t.Helper()
	cmd := exec.Command(filepath.Join(b.Bin, "forgeyard-authority"), "ca", verb, "--data-dir", filepath.Join(b.Dir, "authority"))
	out, err := cmd.CombinedOutput()
	require.NoError(b.t, err, "%s", out)
}

// issuerOf is the key that signed the certificate with which a node came last.
func (b *bench) issuerOf(node string) string {
	b.t.Helper()
	list := &pb.ListNodesResponse{}
	require.NoError(b.t, protojson.Unmarshal([]byte(b.MustRun("concurrency", "nodes", "-o", "json")), list))
	for _, n := range list.GetNodes() {
		if n.GetName() == node {
			return n.GetCertificateIssuer()
		}
	}
	require.FailNow(b.t, "the authority does not know the node")
	return ""
}

// backdateCertificate replaces a stopped node's certificate by one that was issued earlier.
func (b *bench) backdateCertificate(s *cluster.Sidecar, by time.Duration) {
	b.t.Helper()
	ca, err := identity.LoadCA(filepath.Dir(b.Authority.CA), identity.DefaultTrustDomain)
	require.NoError(b.t, err)
	key, csr, err := identity.NewNodeKey(s.Node)
	require.NoError(b.t, err)
	chain, err := ca.IssueNode(csr, identity.Node{Name: s.Node, Tenants: []string{"acme"}}, time.Now().Add(-by), 30*24*time.Hour)
	require.NoError(b.t, err)
	require.NoError(b.t, identity.WriteIdentity(filepath.Join(filepath.Dir(s.Socket), "node.pem"), chain, key))
}
