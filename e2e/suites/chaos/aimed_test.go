package chaos_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"os/exec"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/e2e/cluster"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// aimed faults make a moment in which one guard alone protects a scope: README.md says which. They
// come in turns. Late bytes come twice: they show something only while no expiry pause is in force.
var aimed = []string{"write-after-release", "late-bytes", "force-apart", "die-uploading", "late-bytes", "promote-apart"}

// planTargetedFaults returns the schedule of the aimed faults.
func planTargetedFaults(seed uint64, length time.Duration, only string) []fault {
	rng := rand.New(rand.NewPCG(seed, 3))
	kinds := selectKinds(aimed, only)
	var out []fault
	for at := warmUp; len(kinds) > 0 && at < length-15*time.Second; at += 8 * time.Second {
		out = append(out, fault{At: at, Kind: kinds[(seed+uint64(len(out)))%uint64(len(kinds))], Target: rng.IntN(6)})
	}
	return out
}

// aimedFault makes one of them, or returns false.
func (w *world) aimedFault(ctx context.Context, f fault, n *node) (made bool, err error) {
	switch f.Kind {
	case "write-after-release":
		err = w.injectUnderLock(n, f, func() error { return w.faultContendedHolder(ctx, n, "acme/environment:free-0", w.releaseSlowly) })
	case "force-apart":
		err = w.injectUnderLock(n, f, func() error { return w.faultContendedHolder(ctx, n, "acme/environment:free-0", w.forceApart) })
	case "late-bytes":
		err = w.injectUnderLock(n, f, func() error { return w.faultContendedHolder(ctx, n, "acme/environment:free-late", w.lateBytes) })
	case "die-uploading":
		err = w.faultContendedHolder(ctx, n, "acme/environment:rec-0", w.dieUploading)
	case "promote-apart":
		err = w.injectUnderLock(w.db, f, func() error { return withLock(n, func() error { return w.promoteApart(ctx, n) }) })
	default:
		return false, nil
	}
	return true, err
}

// holder is who has the scope of a duel. It writes until it is refused.
type holder struct {
	*node
	*pb.HoldEvent
	local      *cluster.Local
	controller *exec.Cmd
}

// startUpload begins a call that takes most of a ttl. Its end is waited for by wait.
func (h holder) startUpload(ctx context.Context, w *world, path string) (wait func()) {
	var all sync.WaitGroup
	all.Go(func() { w.sendWrite(ctx, h.GetBaseUrls()["target"]+path, true, &tally{refusal: map[string]int{}}) })
	return all.Wait
}

// faultContendedHolder gives a scope that nobody else uses to a holder on n, strikes, and lets the other nodes ask
// for the scope all the time.
func (w *world) faultContendedHolder(ctx context.Context, n *node, scope string, strike func(context.Context, holder) error) error {
	h := holder{node: n, local: cluster.NewLocal(n.Socket), controller: exec.Command("sleep", "3600")}
	defer h.local.Close()
	if err := h.controller.Start(); err != nil {
		return err
	}
	defer func() { h.controller.Process.Kill(); h.controller.Wait() }()
	var err error
	h.HoldEvent, err = w.acquireScope(ctx, h.local, n, scope, h.controller, 5*time.Second)
	if err != nil {
		return nil // another fault keeps it from the scope
	}
	contest, decided := context.WithTimeout(ctx, 3*ttl)
	defer decided()
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { w.writeOn(ctx, h) })
	for _, other := range w.nodes {
		if other != n {
			all.Go(func() { w.acquireByPolling(contest, other, scope); decided() })
		}
	}
	return strike(ctx, h)
}

// writeOn writes for a ttl, whatever the answers are. Between two calls nothing is in flight, so
// that a release can leave.
func (w *world) writeOn(ctx context.Context, h holder) {
	c := &tally{refusal: map[string]int{}}
	for end := time.Now().Add(ttl); time.Now().Before(end) && ctx.Err() == nil; sleep(ctx, 10*time.Millisecond) {
		w.sendWrite(ctx, h.GetBaseUrls()["target"]+"/unguarded/x", false, c)
	}
}

// acquireByPolling asks for a scope until it is granted. It does not wait in the queue: a request ends an
// expired lease at once, and a queue is served by the next sweep.
func (w *world) acquireByPolling(ctx context.Context, n *node, scope string) {
	controller := exec.Command("sleep", "3600")
	if controller.Start() != nil {
		return
	}
	defer func() { controller.Process.Kill(); controller.Wait() }()
	local := cluster.NewLocal(n.Socket)
	defer local.Close()
	for ctx.Err() == nil {
		if hold, err := w.acquireScope(ctx, local, n, scope, controller, 0); err == nil {
			sleep(ctx, ttl/4) // late bytes of the other holder come now
			_, _ = local.Release(ctx, hold.GetHoldKey())
			return
		}
		sleep(ctx, 100*time.Millisecond)
	}
}

// releaseSlowly gives the scope back while a part of the job writes on. The node learns late that
// the authority has taken the release.
func (w *world) releaseSlowly(ctx context.Context, h holder) error {
	h.delayTraffic(150 * time.Millisecond) // too short to break a connection
	defer h.delayTraffic(0)
	_, _ = h.local.Release(ctx, h.GetHoldKey()) // another fault may keep it from that
	sleep(ctx, ttl/4)
	return nil
}

// forceApart ends the lease of a node that cannot hear of it.
func (w *world) forceApart(ctx context.Context, h holder) error {
	err := h.dropPackets("drop-both")
	request := &pb.ForceReleaseRequest{CommandId: newID(), Scope: h.GetScope(), Epoch: h.GetEpoch(), Reason: "on call"}
	for end := time.Now().Add(ttl / 2); time.Now().Before(end); sleep(ctx, 50*time.Millisecond) {
		if w.oncall.call(ctx, "POST", "force-release", request, &pb.ForceReleaseResponse{}) == nil {
			break
		}
	}
	sleep(ctx, ttl)
	return errors.Join(err, h.stopDroppingPackets())
}

// lateBytes cuts a node off that sends until it must stop. Its last bytes arrive after the end of
// its lease, and before the end of the lock delay.
func (w *world) lateBytes(ctx context.Context, h holder) error {
	if err := h.dropPackets("drop-both"); err != nil {
		return err
	}
	defer h.startUpload(ctx, w, "/late/x")()
	sleep(ctx, ttl+lockDelay) // a report of the node would end the lock delay
	return h.stopDroppingPackets()
}

// dieUploading kills the job in the middle of a call, whose outcome nobody knows then.
func (w *world) dieUploading(ctx context.Context, h holder) error {
	defer h.startUpload(ctx, w, "/unguarded/x")()
	sleep(ctx, ttl/4)
	return h.controller.Process.Kill()
}

// promoteApart leads the authorities to a standby that lags behind and is ready. It does not know
// the lease of a node that is cut off at that moment.
func (w *world) promoteApart(ctx context.Context, n *node) error {
	d := w.db
	if d.standby == nil {
		return errors.New("no standby: an earlier fault could not be healed")
	}
	d.standby.Kill()
	if err := errors.Join(d.standby.Start(ctx), d.standby.Promote(ctx)); err != nil {
		return err
	}
	if err := disguiseAsOtherSystem(ctx, d.standby.URL(d.name)); err != nil {
		return err
	}
	former, switched := d.primary, false
	turn := func(ctx context.Context, h holder) error {
		switched = true
		if h.HoldEvent != nil {
			defer h.startUpload(ctx, w, "/unguarded/x")()
		}
		err := errors.Join(n.dropPackets("drop-both"), w.switchPrimary(d.standby))
		sleep(ctx, ttl)
		return errors.Join(err, n.stopDroppingPackets())
	}
	err := w.faultContendedHolder(ctx, n, "acme/environment:free-0", turn)
	if !switched {
		err = errors.Join(err, turn(ctx, holder{}))
	}
	former.Stop()
	return errors.Join(err, d.addStandby(ctx))
}

// disguiseAsOtherSystem makes a promotion a data loss at once, as a move by logical replication is. The
// replicas would write the lost lease again otherwise.
func disguiseAsOtherSystem(ctx context.Context, url string) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, "UPDATE authority SET system_id = 'another'")
	return err
}
