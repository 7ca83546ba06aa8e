package scale_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/measure"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

const (
	settled  = 1_000_000
	open     = 1_000
	target   = "acme/environment:prod"
	interval = 3 * time.Second
)

// BenchmarkSidecar reports, for a journal with nothing, with a million settled
// effects, and with a million that are kept no longer: the time of a restart, the
// memory after it (its own, and with the pages of files that it has mapped) and the
// size of the file; and the memory with a thousand calls open.
func BenchmarkSidecar(b *testing.B) {
	w := startWorld(b)
	file := filepath.Join(w.sidecar.DataDir(), "journal.db")
	w.measureRestart(b, "new", file)

	require.NoError(b, w.sidecar.Stop())
	fillJournal(b, file)
	w.measureRestart(b, "full", file)
	w.measureOpenCalls(b, "full")

	require.NoError(b, w.sidecar.Stop())
	expireEffects(b, file)
	b.ReportMetric(fileMegabytes(b, file), "expired-file-MB")
	w.measureRestart(b, "compacted", file)
	b.ReportMetric(0, "ns/op") // says nothing here
}

// BenchmarkMemory reports the resident memory of a sidecar: idle, with a thousand leases, and with a
// thousand calls that are open.
func BenchmarkMemory(b *testing.B) {
	c := &callers{b: b, world: startWorld(b)}
	reportFigure(b, "one sidecar, idle: resident MB", c.reportMemory(b, "idle"), measure.AtMost(25))
	c.acquireLeases(1000)
	reportFigure(b, "one sidecar, 1,000 leases: resident MB", c.reportMemory(b, "leases"), measure.AtMost(30))
	reportFigure(b, "one sidecar, 1,000 open calls: resident MB", startWorld(b).measureOpenCalls(b, "new"), measure.AtMost(80))
}

// world is a sidecar before a provider that does not answer until it is told to.
type world struct {
	sidecar *cluster.Sidecar
	arrived chan struct{}
	answer  chan struct{}
}

func startWorld(b *testing.B) *world {
	b.Helper()
	stack := fixture.Start(b, cluster.Serving{Policy: map[string]any{"version": 1}})
	w := &world{arrived: make(chan struct{}, open), answer: make(chan struct{})}
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		w.arrived <- struct{}{}
		<-w.answer
	}))
	b.Cleanup(srv.Close)
	w.sidecar = stack.StartSidecar(cluster.SidecarConfig{
		Node:      "node",
		Providers: []cluster.Provider{{Name: "slow", URL: srv.URL}},
		Session:   defaultSession(),
	})
	return w
}

// measureRestart restarts the sidecar.
func (w *world) measureRestart(b *testing.B, when, file string) {
	b.Helper()
	require.NoError(b, w.sidecar.Stop())
	began := time.Now()
	require.NoError(b, w.sidecar.Restart(b.Context()))
	b.ReportMetric(float64(time.Since(began).Milliseconds()), when+"-restart-ms")
	require.Eventually(b, func() bool {
		s, err := w.sidecar.Local().Status(b.Context())
		return err == nil && s.GetState() == "confirmed"
	}, time.Minute, 100*time.Millisecond)
	w.reportMemory(b, when)
	b.ReportMetric(fileMegabytes(b, file), when+"-file-MB")
}

// measureOpenCalls opens a thousand, and lets them end. It returns the resident memory while they were open.
func (w *world) measureOpenCalls(b *testing.B, when string) (residentMB float64) {
	b.Helper()
	hold, err := w.sidecar.Local().Acquire(b.Context(), &pb.HoldRequest{Scope: target, Holder: &pb.Holder{Kind: "run", Id: "scale"}, Pid: int32(os.Getpid())})
	require.NoError(b, err)
	var running sync.WaitGroup
	ended := make(chan error, open)
	for range open {
		running.Go(func() {
			resp, err := http.Post(hold.GetBaseUrls()["slow"]+"/", "text/plain", strings.NewReader("plan"))
			if err == nil {
				resp.Body.Close()
				err = errors.New(resp.Status)
			}
			ended <- err
		})
	}
	for range open {
		select {
		case <-w.arrived:
		case err := <-ended:
			close(w.answer)
			b.Fatal("a call has ended before the provider answered: ", err)
		}
	}
	residentMB = w.reportMemory(b, fmt.Sprintf("%s-%d-open", when, open))
	close(w.answer)
	running.Wait()
	_, err = w.sidecar.Local().Release(b.Context(), hold.GetHoldKey())
	require.NoError(b, err)
	return residentMB
}

// reportMemory reports what the kernel says of the process.
func (w *world) reportMemory(b *testing.B, when string) (residentMB float64) {
	b.Helper()
	m, err := measure.MemoryOf(w.sidecar.PID())
	require.NoError(b, err)
	b.ReportMetric(m.Own/1e6, when+"-own-MB")
	b.ReportMetric(m.Resident/1e6, when+"-rss-MB")
	return m.Resident / 1e6
}

func fileMegabytes(b *testing.B, file string) float64 {
	b.Helper()
	info, err := os.Stat(file)
	require.NoError(b, err)
	return float64(info.Size()) / 1e6
}

func openJournal(b *testing.B, file string, keep int) *journal.Journal {
	b.Helper()
	j, err := journal.Open(journal.Config{Path: file, Clock: clock.System(), Log: zap.NewNop(), MaxOutcomes: keep})
	require.NoError(b, err)
	return j
}

// fillJournal makes effects as a sidecar does, half of them with a caller's key.
func fillJournal(b *testing.B, file string) {
	b.Helper()
	s, err := scope.Parse(target)
	require.NoError(b, err)
	j := openJournal(b, file, settled)
	numbers := make(chan int, open)
	var writers sync.WaitGroup
	for range open {
		writers.Go(func() {
			for i := range numbers {
				e := effect.Effect{
					ID:        ulid.Make().String(),
					Lease:     fmt.Sprintf("01JF8Z6M000000000000%06d", i/100),
					Scope:     s,
					Epoch:     105923651685056514,
					Provider:  "deployments",
					Operation: "PUT /plans/prod",
					Safety:    effect.ManualOnly,
					StartedAt: time.Now(),
				}
				if i%2 == 0 {
					e.Key = ulid.Make().String()
				}
				if err := j.Begin(context.Background(), e); err != nil {
					b.Error(err)
				}
				j.Settle(e.ID, effect.Succeeded, "", http.StatusCreated)
			}
		})
	}
	for i := range settled {
		numbers <- i
	}
	close(numbers)
	writers.Wait()
	require.NoError(b, j.Close())
}

// expireEffects keeps a thousand of them.
func expireEffects(b *testing.B, file string) {
	b.Helper()
	j := openJournal(b, file, open)
	for range settled / 100 { // at least so many go with each commit
		require.NoError(b, j.Flush(b.Context()))
	}
	require.NoError(b, j.Close())
}
