package uplink

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/shared/ability"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/tunnel"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// Registrar supplies the registration of a new stream and receives its result.
type Registrar interface {
	Registration() (node.Registration, error)
	// Registered is called before any other request goes out on the stream.
	Registered(context.Context, node.Registered) error
	// Waiting receives the response with which the authority refused this node, or
	// told it to wait.
	Waiting(lease.Answer)
	// ConnectFailed receives every other reason why connecting failed, as text for users.
	ConnectFailed(why string)
	Disconnected()
	Nudged(lease.SetVersion)
	News(node.News)
}

// Inspector answers the authority's questions about this node.
type Inspector interface {
	Inspect(q Question) Report
}

// Credential proves this node and knows which authority to trust.
type Credential interface {
	// ClientTLS is asked for every connection.
	ClientTLS(serverName string) *tls.Config
	// Problem says what is wrong with the certificate, for users; empty: nothing.
	Problem() string
	// RenewSoon is called when the authority asks for a renewal.
	RenewSoon()
}

// CertificateExpired is the reason that Waiting receives when the node's own certificate has
// expired.
const CertificateExpired lease.Reason = "certificate-expired"

// ResetHook is what a registration declares about a reset hook.
type ResetHook struct {
	Match string // a scope pattern
	Heals bool   // it retries a failed reset, and checks idle devices
}

type Config struct {
	Addresses  []string // host:port of the authority's node listener, at least one
	Credential Credential
	Node       string
	Software   string
	Site       string             // the only one to work with; empty: any
	WrongSite  func(found string) // an authority is of another site, or of none; may be nil
	OneJob     bool               // the sidecar ends with its job, and the authority may forget the node then
	ResetHooks []ResetHook        // in the order of the configuration
	Registrar  Registrar
	Inspector  Inspector
	Woken      func() // the authority hints that scopes wait for a reconciler; may be nil
	Clock      clock.Clock
	Log        *zap.Logger
	Tunnel     tunnel.Options
	MaxPause   time.Duration // longest pause between two attempts to connect
	// HeartbeatTimeout is how long a replica may take to respond to a heartbeat before the next one
	// is tried. If there are other replicas, one that returns only faults is left after twice this
	// time. 0: no timeout.
	HeartbeatTimeout time.Duration
}

// Uplink is the connection to the authority. Use New, then Run.
type Uplink struct {
	cfg           Config
	needed        ability.Fields // what an authority must be able to do for a request with these fields
	timeoutFactor atomic.Int64   // multiplies the timeouts at present; 0 is 1
	isRevoked     atomic.Bool    // according to the last attempt to register
	dropsReports  atomic.Bool    // the authority has not taken the last report of rejected writes, and that is logged
	acceptsRecent atomic.Bool    // the authority of the last registration has ability.RecentWrites
	resetHooks    atomic.Pointer[[]ResetHook]

	mu      sync.Mutex
	current *conn
	joining bool          // a registration was accepted; current follows when it is durable
	changed chan struct{} // closed when current or generation changes

	generation epoch.Generation // the highest that the authority has named
	site       string           // of the last registration
}

var (
	_ keeper.Link     = (*Uplink)(nil)
	_ keeper.Pipeline = (*Uplink)(nil)
)

// New returns an Uplink that is not connected.
func New(cfg Config) *Uplink {
	u := &Uplink{cfg: cfg, needed: ability.Needed(), changed: make(chan struct{})}
	u.resetHooks.Store(&cfg.ResetHooks)
	return u
}

// SetResetHooks registers again if the hooks have changed, because only a registration declares them.
func (u *Uplink) SetResetHooks(hooks []ResetHook) {
	if !slices.Equal(hooks, *u.resetHooks.Load()) {
		u.resetHooks.Store(&hooks)
		u.Reregister()
	}
}

// firstPause is the pause after a first failure.
const firstPause = 50 * time.Millisecond

// Run connects, and connects again, until ctx ends.
func (u *Uplink) Run(ctx context.Context) error {
	pause := clock.NewBackoff(firstPause, u.cfg.MaxPause, 0.5)
	var fast fastRetries
	for n, down := 0, 0; ctx.Err() == nil; n++ {
		addr := u.cfg.Addresses[n%len(u.cfg.Addresses)]
		wait := pause.NextBackOff()
		registered, err := u.runConnection(ctx, addr)
		if registered {
			pause.Reset()
			fast = 0
			wait = firstPause + rand.N(u.cfg.MaxPause/4+1) // not every node of a replica that stopped at the same moment
		}
		if down++; errors.Is(err, syscall.ECONNREFUSED) && down < len(u.cfg.Addresses) {
			wait = firstPause // a replica that is down says nothing about the next one
		} else {
			down = 0
		}
		refused, isRefusal := errors.AsType[*registrationRefusedError](err)
		u.isRevoked.Store(isRefusal && refused.answer.Reason == lease.NodeRevoked)
		if isRefusal && refused.answer.RetryAfter > 0 { // else it is refused for good, as after a revocation
			wait = min(max(refused.answer.RetryAfter, firstPause), u.cfg.MaxPause)
		}
		if err != nil && !registered && ctx.Err() == nil {
			u.reportConnectFailure(err)
		}
		wait = overloadBackoff(err, fast.shortenIfSiteWaits(err, wait, u.cfg.MaxPause))
		if !registered && isTimeout(err) {
			u.doubleTimeoutFactor()
		}
		if problem := u.cfg.Credential.Problem(); err != nil && problem != "" {
			err = fmt.Errorf("%s: %w", problem, err)
			u.cfg.Registrar.Waiting(lease.Answer{Code: lease.Rejected, Reason: CertificateExpired, Detail: problem})
		}
		if ctx.Err() == nil {
			u.cfg.Log.Warn("no uplink", zap.String("node", u.cfg.Node), zap.String("address", addr), zap.Duration("retry_in", wait), zap.Error(err))
		}
		u.sleep(ctx, wait)
	}
	return nil
}

// IsRevoked reports whether the authority refuses this node until an operator restores it.
func (u *Uplink) IsRevoked() bool { return u.isRevoked.Load() }

// reportConnectFailure gives the keeper the reason why there is no session.
func (u *Uplink) reportConnectFailure(err error) {
	if refused, ok := errors.AsType[*registrationRefusedError](err); ok {
		u.cfg.Registrar.Waiting(refused.answer)
	} else if waits, ok := errors.AsType[*node.SiteWaitsError](err); ok {
		u.cfg.Registrar.Waiting(lease.Answer{Code: lease.Busy, Reason: lease.SiteWaits, Detail: waits.Why})
	} else {
		u.cfg.Registrar.ConnectFailed(plainReason(err))
	}
}

func (u *Uplink) sleep(ctx context.Context, d time.Duration) {
	t := u.cfg.Clock.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C():
	}
}

// plainReason returns the authority's message without the gRPC prefix, or else the text of err.
func plainReason(err error) string {
	var answered interface{ GRPCStatus() *status.Status }
	if errors.As(err, &answered) {
		if text := answered.GRPCStatus().Message(); text != "" {
			return text
		}
	}
	return err.Error()
}

// registrationRefusedError says that the authority has rejected this node, or told it to wait.
type registrationRefusedError struct{ answer lease.Answer }

func (e *registrationRefusedError) Error() string {
	return fmt.Sprintf("register: %s (%s): %s", e.answer.Code, e.answer.Reason, e.answer.Detail)
}

// runConnection runs one connection from dialling to its end. registered says whether it got a
// session.
func (u *Uplink) runConnection(ctx context.Context, addr string) (registered bool, err error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false, fmt.Errorf("address %q: %w", addr, err)
	}
	t, err := tunnel.Dial(ctx, addr, tunnel.OfferDirect(u.cfg.Credential.ClientTLS(host)), u.tunnelOptions())
	if err != nil {
		return false, explainDialFailure(err)
	}
	defer t.Close()
	stop := serveNodeService(t, u.cfg)
	defer stop()
	c, err := openSessionStream(ctx, t, addr)
	if err != nil {
		return false, err
	}
	c.needed, c.news = u.needed, u.cfg.Registrar.News
	defer c.closeWithError(errStreamEnded)
	go c.runReadLoop()
	go c.runWriteLoop()
	declared := u.resetHooks.Load()
	if err := u.registerSession(ctx, c); err != nil {
		u.setCurrentConn(nil)
		return false, err
	}
	u.isRevoked.Store(false)
	u.failOverIfNotRenewing(c, true)
	u.setCurrentConn(c)
	if declared != u.resetHooks.Load() { // SetResetHooks has found no connection to close
		u.Reregister()
	}
	defer u.setCurrentConn(nil)
	defer u.cfg.Registrar.Disconnected()
	u.cfg.Log.Info("uplink registered", zap.String("node", u.cfg.Node), zap.String("address", addr),
		zap.Strings("authority_lacks", ability.Lacking(c.abilities)))
	select {
	case <-ctx.Done():
	case <-t.Done():
	case <-c.done:
	}
	return true, c.closeReason()
}

// explainDialFailure names the usual cause of a server that wants to speak HTTP. The alert has no exported type.
func explainDialFailure(err error) error {
	if strings.HasSuffix(err.Error(), "tls: no application protocol") {
		return fmt.Errorf("%w: this is not the port for sidecars. Change authority.addresses to listen.nodes of the authority, 7400 by default", err)
	}
	return err
}

func (u *Uplink) setCurrentConn(c *conn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.current, u.joining = c, false
	u.notifyChangedLocked()
}

func (u *Uplink) notifyChangedLocked() {
	close(u.changed)
	u.changed = make(chan struct{})
}

// markJoining makes requests wait for setCurrentConn instead of failing: the keeper sends as soon
// as it has the session.
func (u *Uplink) markJoining() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.joining = true
}

// Reregister implements keeper.Link. The next stream is one of a new
// connection, which shows the certificate of that moment.
func (u *Uplink) Reregister() {
	u.mu.Lock()
	c := u.current
	u.mu.Unlock()
	if c != nil {
		c.closeWithError(errStreamEnded)
	}
}

// Address is the replica that is connected; empty when none is.
func (u *Uplink) Address() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.current == nil {
		return ""
	}
	return u.current.addr
}

// awaitConn returns the registered connection. It waits for one if wait is set, or if a
// registration is about to complete.
func (u *Uplink) awaitConn(ctx context.Context, wait bool) (*conn, error) {
	for {
		u.mu.Lock()
		c, changed, joining := u.current, u.changed, u.joining
		u.mu.Unlock()
		if c != nil && !c.isClosed() { // one that has ended is still there until Run has seen it
			return c, nil
		}
		if !wait && !joining {
			return nil, keeper.ErrUnreachable
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", keeper.ErrUnreachable, ctx.Err())
		case <-changed:
		}
	}
}
