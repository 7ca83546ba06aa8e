package chaos_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/history"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
)

const controllers = 10

// scopes: half of them reconcile.
var scopes = []string{"acme/environment:free-1", "acme/environment:free-2", "acme/environment:rec-1", "acme/environment:rec-2"}

// tally counts what the controllers met.
type tally struct {
	operations, grants, notGranted, written, refused, unanswered, released, killed, recalls atomic.Int64

	mu      sync.Mutex
	refusal map[string]int // by code
}

func (c *tally) countRejection(code string) {
	c.refused.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refusal[code]++
}

// runControllers runs controllers until ctx is done.
func (w *world) runControllers(ctx context.Context, seed uint64, c *tally) {
	var all sync.WaitGroup
	for i := range controllers {
		rng := rand.New(rand.NewPCG(seed, uint64(100+i)))
		all.Go(func() {
			for ctx.Err() == nil {
				w.runController(ctx, rng, c, w.nodes[rng.IntN(len(w.nodes))], scopes[rng.IntN(len(scopes))], newJob(rng))
			}
		})
	}
	w.runLoops(ctx, rand.New(rand.NewPCG(seed, 99)), c)
	all.Wait()
}

// job is what a controller does under a lease.
type job struct {
	writes int
	upload bool          // one that the provider takes in slowly
	dies   time.Duration // kill -9 so long after the grant; 0: never
	late   bool          // a part of it writes on until it is refused, also after the release
}

func newJob(rng *rand.Rand) job {
	j := job{writes: 1 + rng.IntN(3)}
	switch rng.IntN(6) {
	case 0: // a long job, which a fault finds at work
		j.writes = 30
	case 1:
		j.upload = true
	}
	if rng.IntN(5) == 0 {
		j.dies = time.Duration(1+rng.IntN(1000)) * time.Millisecond
	}
	j.late = rng.IntN(3) == 0
	return j
}

// runController takes a scope as a controller of its own process, writes, and gives
// it back or is killed. What is not acknowledged is no promise. It returns the epoch, or 0.
func (w *world) runController(ctx context.Context, rng *rand.Rand, c *tally, n *node, scope string, j job) epoch.Epoch {
	c.operations.Add(1)
	controller := exec.Command("sleep", "3600")
	if controller.Start() != nil {
		return 0
	}
	defer func() { controller.Process.Kill(); controller.Wait() }()
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	local := cluster.NewLocal(n.Socket)
	defer local.Close()
	hold, err := w.acquireScope(ctx, local, n, scope, controller, 5*time.Second)
	if err != nil {
		c.notGranted.Add(1)
		sleep(ctx, time.Duration(rng.IntN(200))*time.Millisecond)
		return 0
	}
	c.grants.Add(1)
	if j.dies > 0 {
		defer time.AfterFunc(j.dies, func() { controller.Process.Kill() }).Stop()
	}
	w.sendWrites(ctx, hold.GetBaseUrls()["target"], j, rng, c)
	if j.dies > 0 {
		c.killed.Add(1)
		return epoch.Epoch(hold.GetEpoch()) // the deferred kill -9, while it holds
	}
	var rest sync.WaitGroup
	if j.late {
		rest.Go(func() {
			for ctx.Err() == nil && w.sendWrite(ctx, hold.GetBaseUrls()["target"]+"/unguarded/x", false, c) {
			}
		})
	}
	if _, err := local.Release(ctx, hold.GetHoldKey()); err == nil {
		c.released.Add(1)
	}
	rest.Wait()
	return epoch.Epoch(hold.GetEpoch())
}

// acquireScope waits for a scope, which it holds for as long as the controller lives.
func (w *world) acquireScope(ctx context.Context, local *cluster.Local, n *node, scope string, controller *exec.Cmd, wait time.Duration) (*pb.HoldEvent, error) {
	called := w.history.At(time.Now())
	hold, err := local.Acquire(ctx, &pb.HoldRequest{Scope: scope, Pid: int32(controller.Process.Pid), Wait: durationpb.New(wait)})
	if err == nil {
		w.history.Granted(history.Grant{
			Scope:      scope,
			Node:       n.name,
			Lease:      hold.GetLease(),
			Epoch:      hold.GetEpoch(),
			Called:     called,
			Returned:   w.history.At(time.Now()),
			Reconciles: strings.HasPrefix(scope, "acme/environment:rec-"),
		})
	}
	return hold, err
}

// sendWrites writes to both halves of the provider.
func (w *world) sendWrites(ctx context.Context, url string, j job, rng *rand.Rand, c *tally) {
	for i := range j.writes {
		half := "/unguarded/"
		if rng.IntN(2) == 0 {
			half = "/guarded/"
		}
		if !w.sendWrite(ctx, url+half+"x", j.upload && i == 0, c) {
			return
		}
		sleep(ctx, time.Duration(rng.IntN(100))*time.Millisecond)
	}
}

// sendWrite sends one mutation; an upload goes on for most of a ttl. It reports
// whether the next makes sense.
func (w *world) sendWrite(ctx context.Context, url string, upload bool, c *tally) bool {
	body := []byte("plan")
	if upload {
		body = make([]byte, uploadSize)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, bytes.NewReader(body))
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		c.unanswered.Add(1)
		return false
	}
	defer resp.Body.Close()
	io.Copy(io.Discard, resp.Body)
	if code := resp.Header.Get("Forgeyard-Refusal"); code != "" {
		c.countRejection(code)
		return code == "uncertain"
	}
	if resp.StatusCode != http.StatusNoContent {
		c.countRejection(fmt.Sprintf("provider-%d", resp.StatusCode))
		return false
	}
	c.written.Add(1)
	return true
}
