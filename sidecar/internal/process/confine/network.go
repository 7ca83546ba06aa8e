//go:build linux

package confine

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/process/confine/control"
)

type Config struct {
	Addresses []netip.AddrPort // of the holds of the run
	Holds     []Hold           // the same holds, in the order of their scopes
	Inherited []netip.AddrPort // that the environment names; relayed if one of Sidecars has them
	// Sidecars each list the addresses of this user's holds.
	Sidecars []func(context.Context) ([]netip.AddrPort, error)
	Clock    clock.Clock
	Say      func(format string, args ...any) // writes to the job's log
}

// Network is the side of a namespace that stays outside. Start a process with Argument and AddNamespaces,
// then call Serve. When the job has ended call Drain, and after the release Close.
type Network struct {
	relay   *relay
	setup   control.Conn
	childFD int // the other end of setup; each process that is started inherits it

	ctx              context.Context // ends with the job
	endJob, endRelay context.CancelFunc
	running          sync.WaitGroup
}

func New(cfg Config) (*Network, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET, 0)
	if err != nil {
		return nil, fmt.Errorf("make socket pair: %w", err)
	}
	n := &Network{childFD: fds[1], relay: newRelay(cfg)}
	if n.setup.UnixConn, err = openSocket[*net.UnixConn](fds[0]); err != nil {
		unix.Close(n.childFD)
		return nil, err
	}
	n.ctx, n.endJob = context.WithCancel(context.Background())
	n.relay.ctx, n.endRelay = context.WithCancel(context.Background())
	context.AfterFunc(n.ctx, func() { n.setup.Close() })
	return n, nil
}

// Argument returns what the first process in the namespace has to pass to Enter.
func (n *Network) Argument() string {
	return formatArgument(n.childFD, slices.Concat(n.relay.cfg.Addresses, n.relay.cfg.Inherited), n.relay.hosts.listServices(n.relay.explainer.resolver.servers))
}

// AddNamespaces makes that process start in a new namespace.
func (n *Network) AddNamespaces(attr *syscall.SysProcAttr) { addNamespaces(attr) }

// Check sets up a namespace and gives it up again, before anything depends on it. The program at path must
// call Enter with the argument that is added to args. The error says why there is none.
func Check(path string, args, env []string) error {
	n, err := New(Config{Clock: clock.System(), Say: func(string, ...any) {}})
	if err != nil {
		return err
	}
	defer n.Close()
	attr := &os.ProcAttr{Env: env, Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}, Sys: &syscall.SysProcAttr{}}
	addNamespaces(attr.Sys)
	child, err := os.StartProcess(path, append(slices.Clip(args), n.Argument()), attr)
	unix.Close(n.childFD)
	if failed, ok := errors.AsType[*os.PathError](err); ok {
		return explainRefusal(failed.Err, needsUserNamespace(), readSetting)
	} else if err != nil {
		return err
	}
	err = n.awaitReady()
	n.setup.Close()
	_, _ = child.Wait() // it ends without a response
	return err
}

// Serve lets the command start, and relays its connections in the background.
func (n *Network) Serve() {
	unix.Close(n.childFD)
	n.running.Go(func() {
		err := n.awaitReady()
		if err == nil && n.setup.Send(control.Accepted, nil) == nil {
			err = n.awaitReady() // it ends with the execve, or with the reason why that has failed
		}
		n.setup.Close()
		if err != nil && !errors.Is(err, errSetupEnded) {
			n.relay.cfg.Say("--confine: %v; the command was not started", err)
		}
	})
}

var errSetupEnded = errors.New("the process that sets up the network namespace has ended")

// awaitReady serves the requests of Enter. It leaves the last one without a response.
func (n *Network) awaitReady() error {
	for {
		text, file, err := n.setup.Receive()
		if err != nil {
			return errSetupEnded
		}
		if why, failed := strings.CutPrefix(text, failedRequest); failed {
			return errors.New(why)
		}
		if text == readyRequest {
			return n.relay.checkListeners()
		}
		respond(n.setup, n.handleSetupRequest(text, file))
	}
}

func respond(c control.Conn, err error) {
	response := control.Accepted
	if err != nil {
		response = err.Error()
	}
	_ = c.Send(response, nil) // the next Receive fails too
}

func (n *Network) handleSetupRequest(text string, file *os.File) error {
	if s, isService := parseService(text); isService && file != nil {
		return n.relay.addService(s, file)
	}
	switch why, blind := strings.CutPrefix(text, blindRequest); {
	case strings.HasPrefix(text, unnamedRequest):
		n.relay.cfg.Say("--confine cannot reach providers under their real names, only by the variables FORGEYARD_URL_ and FORGEYARD_ADDR_: %s", text[len(unnamedRequest):])
	case strings.HasPrefix(text, sshRequest):
		n.relay.cfg.Say("--confine: %s", text[len(sshRequest):])
	case blind:
		n.relay.cfg.Say("--confine blocks connections, but cannot explain them on this machine: %s", why)
	case text == packetsRequest && file != nil:
		context.AfterFunc(n.ctx, func() { _ = file.SetReadDeadline(longAgo()) }) // it may be closed
		n.running.Go(func() {
			defer file.Close()
			n.relay.explainer.explainPackets(file)
		})
	case text == controlRequest:
		defer file.Close()
		l, err := net.FileListener(file)
		if err != nil {
			return err
		}
		context.AfterFunc(n.ctx, func() { l.Close() })
		n.running.Go(func() { n.serveControl(l) })
	default:
		return n.handleOffer(text, file)
	}
	return nil
}

// handleOffer closes the file unless it has become a listener of the relay.
func (n *Network) handleOffer(text string, file *os.File) error {
	at, err := netip.ParseAddrPort(text)
	added := false
	if err == nil {
		added, err = n.relay.addListener(n.ctx, at, file)
	}
	if !added {
		file.Close()
	}
	return err
}

// serveControl takes the addresses of holds that the job acquires, and flushes them before their release.
func (n *Network) serveControl(l net.Listener) {
	for {
		c, err := l.Accept()
		if err == nil {
			n.running.Go(func() { n.serveOffers(control.Conn{UnixConn: c.(*net.UnixConn)}) })
		} else if clock.Wait(n.ctx, n.relay.cfg.Clock, acceptPause) != nil {
			return
		}
	}
}

func (n *Network) serveOffers(c control.Conn) {
	defer c.Close()
	defer context.AfterFunc(n.ctx, func() { c.Close() })()
	for text, file, err := c.Receive(); err == nil; text, file, err = c.Receive() {
		if address, ok := strings.CutPrefix(text, control.FlushRequest); ok {
			n.flush(n.ctx.Done(), func(at netip.AddrPort) bool { return at.String() == address })
			respond(c, nil)
		} else {
			respond(c, n.handleOffer(text, file))
		}
	}
}

// Drain blocks until the sidecar has what the job has sent before it ended, so that a release does not
// overtake it. It returns early when holdEnded is closed.
func (n *Network) Drain(holdEnded <-chan struct{}) {
	n.endJob()
	n.flush(holdEnded, func(netip.AddrPort) bool { return true })
}

func (n *Network) flush(giveUp <-chan struct{}, selects func(netip.AddrPort) bool) {
	if timedOut := n.relay.awaitIdle(n.relay.listConnections(selects), giveUp); timedOut {
		n.running.Go(func() { // a blocked log must not delay the release
			n.relay.cfg.Say("a provider has not read all that the job has sent within %s; the release cuts that connection", control.FlushTimeout)
		})
	}
}

// ListReachedHosts returns a line for each host that the job has reached under its real name, with how its
// connections were fenced.
func (n *Network) ListReachedHosts() []string {
	var lines []string
	for target, fencing := range n.relay.reached.Range {
		lines = append(lines, fmt.Sprintf("%s: %s", target, fencing))
	}
	slices.Sort(lines)
	return lines
}

// Close resets the connections that are left. It returns when everything is in the log.
func (n *Network) Close() {
	n.endJob()
	n.endRelay()
	n.running.Wait()
	n.relay.close()
}
