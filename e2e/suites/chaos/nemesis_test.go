package chaos_test

import (
	"context"
	"errors"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// injectedFault records how one fault went.
type injectedFault struct {
	fault
	Began, Ended time.Duration
	Err          error
}

// runFaults runs the plan. Faults on different parts may overlap; those on one
// part follow each other.
func (w *world) runFaults(ctx context.Context, faults []fault) []injectedFault {
	var mu sync.Mutex
	var done []injectedFault
	var running sync.WaitGroup
	for _, f := range faults {
		timer := time.NewTimer(f.At - w.history.At(time.Now()))
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			running.Wait()
			return done
		}
		running.Go(func() {
			h := injectedFault{fault: f}
			h.Began, h.Err = w.injectFault(ctx, f)
			h.Ended = w.history.At(time.Now())
			if errors.Is(h.Err, errLate) {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			done = append(done, h)
		})
	}
	running.Wait()
	return done
}

// injectFault makes one fault, waits for as long as it lasts, and heals it. It has begun
// once it is made: a node that is not cut off yet may be confirmed. Writes after the
// next grant are found without this time.
func (w *world) injectFault(ctx context.Context, f fault) (began time.Duration, err error) {
	run := ctx // ends at the first violation
	ctx, began = context.WithoutCancel(ctx), w.history.At(time.Now())
	err = w.dispatchFault(ctx, f, func(begin, heal func() error) error {
		if err := begin(); err != nil {
			return err
		}
		began = w.history.At(time.Now())
		sleep(run, f.For)
		return heal()
	})
	return began, err
}

// dispatchFault finds what a fault is about.
func (w *world) dispatchFault(ctx context.Context, f fault, during func(begin, heal func() error) error) error {
	r, n := w.replicas[f.Target%len(w.replicas)], w.nodes[f.Target%len(w.nodes)]
	switch f.Kind {
	case "lose-node-answer":
		n.paths[(f.Target/len(w.nodes))%len(n.paths)].LoseAnswer()
		return nil
	case "lose-db-answer":
		r.db.LoseAnswer()
		return nil
	case "freeze-job", "freeze-container":
		return w.freezeRun(ctx, f, n, during)
	}
	if made, err := w.aimedFault(ctx, f, n); made {
		return err
	}
	for _, part := range []interface {
		sync.Locker
		faultActions(context.Context, fault) (begin, heal func() error)
	}{r, n} {
		if begin, _ := part.faultActions(ctx, f); begin != nil {
			return w.injectUnderLock(part, f, func() error { return during(part.faultActions(ctx, f)) }) // the process may have changed
		}
	}
	if strings.HasPrefix(f.Kind, "restore-copy") { // a copy from around the stop of a replica may be missed
		for _, r := range w.replicas {
			r.Lock()
			defer r.Unlock()
		}
	}
	return w.injectUnderLock(w.db, f, func() error { return w.onDatabase(ctx, f, during) })
}

// faultActions returns how a fault of an authority begins and how it is healed, or nil.
func (r *replica) faultActions(ctx context.Context, f fault) (begin, heal func() error) {
	switch f.Kind {
	case "kill-authority":
		return r.Kill, func() error { return retryStart(ctx, r.Restart) }
	case "stop-authority":
		return r.Pause, r.Resume
	case "dead-db-connections":
		return func() error { return dropOpenConnections(r.db) }, func() error { return stopForgetting(r.db) }
	}
	return nil, nil
}

// faultActions returns how a fault of a sidecar begins and how it is healed, or nil.
func (n *node) faultActions(ctx context.Context, f fault) (begin, heal func() error) {
	nothing := func() error { return nil }
	switch f.Kind {
	case "kill-sidecar":
		return n.Kill, func() error { return retryStart(ctx, n.Restart) }
	case "stop-sidecar":
		return n.Pause, func() error { return retryStart(ctx, n.Wake) }
	case "damage-file":
		return func() error { return n.corruptFiles(f.Target) }, func() error { return retryStart(ctx, n.Restart) }
	case "disk-full":
		return n.fillDisk, func() error { return n.freeDisk(ctx) }
	case "slow-disk":
		return func() error { n.slow.Delay(f.Size); return nil }, func() error { n.slow.Delay(0); return nil }
	case "stutter":
		return n.pauseRepeatedly(f.For), nothing
	case "drop-to", "drop-from", "drop-both":
		return func() error { return n.dropPackets(f.Kind) }, n.stopDroppingPackets
	case "dead-node-connections":
		return func() error { return dropOpenConnections(n.paths...) }, func() error { return stopForgetting(n.paths...) }
	case "delay":
		return func() error { n.delayTraffic(f.Size); return nil }, func() error { n.delayTraffic(0); return nil }
	}
	return nil, nil
}

// errLate is returned for a fault that is left out.
var errLate = errors.New("its part was busy with other faults for too long")

// injectUnderLock is withLock for a fault that waits for its part. On a busy machine faults take longer than
// planned, and the run would not end before all of them have had their turn. Cuts of the history are
// few, and always made. So is the first fault of each kind.
func (w *world) injectUnderLock(l sync.Locker, f fault, inflict func() error) error {
	return withLock(l, func() error {
		_, repeat := w.made.LoadOrStore(f.Kind, true)
		if repeat && w.history.At(time.Now()) > f.At+5*ttl && !slices.Contains(cuts, f.Kind) {
			return errLate
		}
		return inflict()
	})
}

// withLock keeps other faults away from a part.
func withLock(l sync.Locker, f func() error) error {
	l.Lock()
	defer l.Unlock()
	return f()
}

// retryStart retries the start of a process or a connection: it may need what another
// fault has taken away just now.
func retryStart(ctx context.Context, start func(context.Context) error) error {
	var err error
	for range 60 {
		err = start(ctx)
		if err == nil {
			return nil
		}
		sleep(ctx, 500*time.Millisecond)
	}
	return err
}

func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// postgresUser is whom servers run as when we are root.
func postgresUser() *syscall.Credential {
	if os.Geteuid() != 0 {
		return nil
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		return nil
	}
	uid, _ := strconv.Atoi(u.Uid)
	gid, _ := strconv.Atoi(u.Gid)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}
