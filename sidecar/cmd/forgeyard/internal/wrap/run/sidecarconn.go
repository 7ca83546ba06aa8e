//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// minRemainingWait is the wait at the next site if none is left. Some modes need one.
const minRemainingWait = time.Second

// multiScopeRedirectTimeout is how long sites may name each other for a request with several
// scopes. They do so for ever if each owns some of them. A new owner fetches its domain within ten seconds.
const multiScopeRedirectTimeout = 15 * time.Second

// sidecarConn is the connection for a request at one sidecar.
type sidecarConn struct {
	*client.Client
	dialer *sharedDialer
	events chan client.Event
}

// newSidecarConn prepares a request at the sidecar that is in use. It connects with the first call.
func (r *scopeRun) newSidecarConn() (*sidecarConn, error) {
	at := &sidecarConn{dialer: &sharedDialer{socket: r.app.Socket}, events: make(chan client.Event, 1)}
	var err error
	at.Client, err = client.DialFunc(at.dialer.dialAndShare)
	return at, err
}

// acquireAtOwningSite retries at the sidecar of the site that owns the scopes. It replaces at then,
// and the command finds that sidecar in its environment.
func (r *scopeRun) acquireAtOwningSite(ctx context.Context, at *sidecarConn, signals <-chan os.Signal) (hold *client.Hold, err error) {
	first := r.request
	began := r.clock.Boot()
	retries := false
	follower := wrap.SiteFollower{Route: r.app.SidecarRoute(first.routeScopes()...), Say: r.app.Say, Clock: r.clock, Wait: first.wait, FindSocket: r.app.FindSocketAgain}
	if r.flags.skip.ifBusy {
		follower.Say = func(string, ...any) {}
	}
	if len(first.scopes) > 1 {
		follower.Most = multiScopeRedirectTimeout
	}
	err = follower.Do(ctx, r.app.Socket, func(ctx context.Context, socket string) (err error) {
		if retries {
			r.app.UseSidecar(socket)
			next, err := r.newSidecarConn()
			if err != nil {
				return err
			}
			at.Close()
			at.dialer.closeSharedFD()
			*at = *next
			r.request = first.withRemainingWait(began, r.clock.Boot())
			r.status.Request = ""
		}
		retries = true
		hold, err = r.acquireOrCheck(ctx, at, signals)
		return err
	})
	return hold, err
}

// withRemainingWait returns the request with what is left of its wait.
func (a scopeRequest) withRemainingWait(began, now boottime.Instant) scopeRequest {
	if a.wait > 0 {
		waited := now.Sub(began)
		a.wait = max(a.wait-waited, minRemainingWait)
		a.options = append(slices.Clip(a.options), client.Wait(a.wait), client.Waited(waited))
	}
	return a
}

// acquireAtSiteOfEarlierSteps is acquireAtOwningSite for `forgeyard acquire`. The following steps
// know one sidecar, so it stays with the one at which a lease of an earlier step lives.
func (r *scopeRun) acquireAtSiteOfEarlierSteps(ctx context.Context, at *sidecarConn, signals <-chan os.Signal, before map[string]string) (*client.Hold, error) {
	for _, scope := range slices.Sorted(maps.Keys(before)) {
		if strings.HasSuffix(before[scope], wrap.EndedMark) {
			continue
		}
		hold, err := r.acquireOrInterrupt(ctx, at.Client, signals, at.events)
		if other, ok := errors.AsType[*client.OtherSiteError](err); ok {
			r.app.Say("not following to site %s: an earlier step holds %s here. Release that first, or use `forgeyard run`", other.Site, scope)
		}
		return hold, err
	}
	return r.acquireAtOwningSite(ctx, at, signals)
}

// sharedDialer makes the run's connection to the sidecar, which treats its close as the end of the
// run. The other processes of the run have it open too: when the run itself is killed, they end
// what it started, and only then is the scope granted to the next holder (DESIGN 6.9). A connection
// to a restarted sidecar is not shared.
type sharedDialer struct {
	socket string

	mu     sync.Mutex
	shared uintptr // a duplicate of the connection; zero before there is one
}

func (l *sharedDialer) dialAndShare(ctx context.Context) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", l.socket)
	if err != nil || jobnet.IsExtraDial(ctx) {
		return conn, err
	}
	c := sharedConn{conn.(*net.UnixConn)}
	fd, err := c.dupFD()
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("share connection: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shared != 0 {
		_ = unix.Close(int(l.shared)) // the previous connection has ended
	}
	l.shared = fd
	return c, nil
}

// closeSharedFD is for a connection that has ended.
func (l *sharedDialer) closeSharedFD() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shared != 0 {
		_ = unix.Close(int(l.shared)) // nothing depends on it any more
	}
	l.shared = 0
}

// sharedFD is for the run's other processes.
func (l *sharedDialer) sharedFD() uintptr {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.shared
}

// sharedConn is one that other processes have open too.
type sharedConn struct{ *net.UnixConn }

// Close ends the connection for all.
func (c sharedConn) Close() error {
	_ = c.CloseRead() // the other end may have closed it
	_ = c.CloseWrite()
	return c.UnixConn.Close()
}

// dupFD is a descriptor for other processes. It stays out of package os,
// which would make the connection a blocking one.
func (c sharedConn) dupFD() (uintptr, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, err
	}
	var fd int
	var dupErr error
	err = raw.Control(func(own uintptr) { fd, dupErr = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 3) })
	return uintptr(fd), errors.Join(err, dupErr)
}
