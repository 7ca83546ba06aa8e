package scenario_test

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/provider"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// Time to silence (I5): node-a's packets to the authority are dropped, not
// refused, while a long upload runs through its proxy. The provider must have
// received the last byte before the authority grants the scope again.
func TestI5_FC20_FC65_TimeToSilenceUnderADropPartition(t *testing.T) {
	if !ownnet.Enter(t) {
		return
	}
	b := startBench(t, "sqlite")
	slow := &slowProvider{}
	srv := httptest.NewUnstartedServer(slow)
	srv.Config.ConnContext = provider.ConnContext
	srv.Start()
	t.Cleanup(srv.Close)
	providers := []cluster.Provider{{Name: "store", URL: srv.URL}}
	_, port, err := net.SplitHostPort(b.Authority.Nodes)
	require.NoError(t, err)
	a := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: shortSession(), Providers: providers, Via: "127.0.0.2:" + port, Settle: time.Second})
	c := b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: longSession(), Providers: providers, Settle: time.Second})
	runs := 3
	if os.Getenv("LONG") != "" {
		runs = 50
	}
	var gaps []time.Duration
	for range runs {
		gaps = append(gaps, measureSilence(t, b, a, c, slow))
	}
	slices.Sort(gaps)
	t.Logf("%d runs: from the last byte to the next grant: min %s, median %s, max %s", runs, gaps[0], gaps[runs/2], gaps[runs-1])
	require.Positive(t, gaps[0])
}

// measureSilence does one run. It returns how long before the grant the last byte came.
func measureSilence(t *testing.T, b *bench, a, c *cluster.Sidecar, slow *slowProvider) time.Duration {
	t.Helper()
	slow.reset()
	old := acquireMergeTarget(t, a, "uploader")
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		req, err := http.NewRequest(http.MethodPut, old.GetBaseUrls()["store"]+"/blob", io.LimitReader(zeros{}, 64<<20))
		if err != nil {
			return
		}
		if resp, err := http.DefaultClient.Do(req); err == nil {
			resp.Body.Close()
		}
	}()
	select {
	case <-slow.started:
	case <-ended:
		require.FailNow(t, "the upload did not begin")
	}
	runNft(t, "add table ip cut")
	runNft(t, "add chain ip cut in { type filter hook input priority 0 ; }")
	runNft(t, "add rule ip cut in ip daddr 127.0.0.2 drop")
	runNft(t, "add rule ip cut in ip saddr 127.0.0.2 drop")
	fresh := acquireMergeTarget(t, c, "successor")
	require.Greater(t, fresh.GetEpoch(), old.GetEpoch())
	granted := acquiredAt(t, b, fresh.GetLease())
	<-ended
	<-slow.over
	require.NoError(t, slow.err)
	require.Positive(t, slow.bytes.Load())
	require.Less(t, slow.bytes.Load(), int64(64<<20), "the upload ended by itself: nothing was cut")
	runNft(t, "delete table ip cut")
	_, err := c.Local().Release(t.Context(), fresh.GetHoldKey())
	require.NoError(t, err)
	return granted.Sub(slow.last)
}

// acquiredAt asks the authority for the time of a grant. All clocks of the
// test are one machine's.
func acquiredAt(t *testing.T, b *bench, lease string) time.Time {
	t.Helper()
	out, err := b.OperatorCommand("concurrency", "leases", "-o", "json").Output()
	require.NoError(t, err)
	list := &pb.ListLeasesResponse{}
	require.NoError(t, protojson.Unmarshal(out, list))
	for _, r := range list.GetLeases() {
		if r.GetLease().GetId() == lease {
			return r.GetLease().GetAcquiredAt().AsTime()
		}
	}
	require.Failf(t, "the authority does not list the lease", "%s", lease)
	return time.Time{}
}

// slowProvider reads 64 KiB each 10 ms, and notes when the last byte came.
type slowProvider struct {
	bytes         atomic.Int64
	started, over chan struct{}
	last          time.Time // when it is over
	err           error
}

func (p *slowProvider) reset() {
	p.bytes.Store(0)
	p.started, p.over = make(chan struct{}), make(chan struct{})
}

// ServeHTTP implements http.Handler.
func (p *slowProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	buf := make([]byte, 64<<10)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		n, err := r.Body.Read(buf)
		if n > 0 && p.bytes.Add(int64(n)) == int64(n) {
			close(p.started)
		}
		if err != nil {
			p.last, p.err = provider.LastByte(r.Context())
			close(p.over)
			return
		}
		<-tick.C
	}
}

type zeros struct{}

// Read implements io.Reader.
func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

func runNft(t *testing.T, rule string) {
	t.Helper()
	out, err := exec.Command("nft", rule).CombinedOutput()
	require.NoError(t, err, "nft %s: %s", rule, out)
}
