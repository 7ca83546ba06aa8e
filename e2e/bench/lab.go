package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// waitTimeout is how long the program waits for a server to start, or for an operation to end.
const waitTimeout = 2 * time.Minute

// lab has the systems of one run. Each starts when a turn first needs it, and runs until close.
type lab struct {
	options
	dir      string
	versions []string // of the systems that were started
	stops    []func()
	turns    int // so far
	newNames atomic.Int64

	omitsDelegation bool // no selected turn needs it, so -bin may be a release without it

	product   func() (*product, error)
	reusing   func() (*product, error)
	confining func() (*confineStack, error)
	devices   func() (*product, error)
	fullLab   func() (*product, error)
	etcd      func() (*etcd, error)
	redis     func() (*server, error)
	nginx     func() (*server, error)
	provider  func() (*provider, error)
	distant   remoteSystems
}

func newLab(ctx context.Context, o options) (l *lab, err error) {
	l = &lab{options: o}
	l.bin, err = filepath.Abs(o.bin)
	if err != nil {
		return nil, err
	}
	l.dir, err = os.MkdirTemp("", "fy-bench-")
	if err != nil {
		return nil, err
	}
	l.product = startOnce(ctx, l, startProduct)
	l.etcd = startOnce(ctx, l, startEtcd)
	l.provider = startOnce(ctx, l, startProvider)
	l.redis = startOnce(ctx, l, startRedis)
	l.nginx = startOnce(ctx, l, startNginx)
	l.reusing = startOnce(ctx, l, startReusingSidecar)
	l.confining = startOnce(ctx, l, startConfining)
	l.devices = startOnce(ctx, l, startDeviceProduct)
	l.fullLab = startOnce(ctx, l, startFullLab)
	l.distant = newDistant(ctx, l)
	return l, nil
}

func startOnce[T any](ctx context.Context, l *lab, start func(context.Context, *lab) (T, error)) func() (T, error) {
	return sync.OnceValues(func() (T, error) { return start(ctx, l) })
}

// atClose adds a function that close calls. The last one is called first.
func (l *lab) atClose(stop func()) { l.stops = append(l.stops, stop) }

func (l *lab) close() error {
	for _, stop := range slices.Backward(l.stops) {
		stop()
	}
	return os.RemoveAll(l.dir)
}

// lockName returns a name that no other turn uses. The callers of a queue get the same one.
func (l *lab) lockName(r row, caller int) string {
	if r.kind == queue {
		caller = 0
	}
	return fmt.Sprintf("%d-%d", l.turns, caller)
}

// newLockName returns a name that has never been locked.
func (l *lab) newLockName() string { return fmt.Sprintf("new-%d", l.newNames.Add(1)) }

// results has the result of each round, by the name of the turn.
type results map[string][]result

// runRounds gives every contender a turn in every round. Every second round has the opposite order.
func (l *lab) runRounds(ctx context.Context, rows []row) (results, error) {
	got := results{}
	for round := range l.rounds {
		for _, r := range rows {
			order := slices.Clone(r.contenders)
			if round%2 == 1 {
				slices.Reverse(order)
			}
			for _, c := range order {
				if err := l.recordTurn(ctx, round, r, c, got); err != nil {
					return nil, err
				}
			}
		}
	}
	return got, nil
}

// recordTurn runs a turn, adds its result to got, and prints a line of progress.
func (l *lab) recordTurn(ctx context.Context, round int, r row, c contender, got results) error {
	res, err := l.runTurn(ctx, r, c)
	if err != nil {
		return err
	}
	name := r.turnName(c.name)
	got[name] = append(got[name], res)
	progress := fmt.Sprintf("round %d of %d  %-30s %7s/s %7s µs", round+1, l.rounds, name, measure.Number(res.rate), measure.Number(res.totalMicros()))
	if l.other != "" {
		progress += "  " + l.bin
	}
	log.Printf("%s  %s", progress, res.disturbance)
	return nil
}

// server is a peer that listens on a port of the loopback.
type server struct {
	*cluster.Process
	address string
}

// freeAddress returns an address of the loopback that nothing listens on.
func freeAddress() (string, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	return ln.Addr().String(), ln.Close()
}

// startServer starts a program, and blocks until it accepts connections at the address.
func (l *lab) startServer(ctx context.Context, address, program string, args ...string) (*server, error) {
	p, err := cluster.Start(cluster.Command{
		Name: filepath.Base(program),
		Path: program,
		Args: args,
		Dir:  l.dir,
		// If this program is killed, nginx must still end its workers.
		Prepare: func(c *exec.Cmd) { c.SysProcAttr.Pdeathsig = syscall.SIGTERM },
	})
	if err != nil {
		return nil, err
	}
	l.atClose(func() { p.Kill() })
	err = retryUntilSuccess(ctx, func() error {
		select {
		case <-p.Gone():
			return nil
		default:
		}
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err
	})
	select {
	case <-p.Gone():
		return nil, fmt.Errorf("%s ended before it served (%v):\n%s", p.Name, p.Err(), p.Tail())
	default:
		return &server{Process: p, address: address}, err
	}
}

// retryUntilSuccess calls try until it returns nil. After waitTimeout, it returns the last error.
func retryUntilSuccess(ctx context.Context, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// stack configures a product with an authority and a store of its own.
type stack struct {
	name     string // of its folder
	bin      string
	store    string
	sidecars int
	rules    []any
	devices  []any
	settings map[string]string // of Postgres
}

func (s stack) startProduct(ctx context.Context, l *lab) (*product, error) {
	p, err := s.startAuthority(ctx, l)
	if err != nil {
		return nil, err
	}
	target, err := l.provider()
	if err != nil {
		return nil, err
	}
	for i := range s.sidecars {
		err := p.addSidecar(ctx, l, l.sidecarConfig(fmt.Sprintf("node-%d", i), target))
		if err != nil {
			return nil, err
		}
	}
	return p, nil
}

func (s stack) startAuthority(ctx context.Context, l *lab) (*product, error) {
	_, err := os.Stat(filepath.Join(l.bin, "forgeyard-authority"))
	if err != nil {
		return nil, fmt.Errorf("-bin %q: must have the programs that `make build` makes: %w", l.bin, err)
	}
	p := &product{options: cluster.Options{Bin: s.bin, Dir: filepath.Join(l.dir, s.name)}}
	serving := cluster.Serving{More: l.commonConfig(), Policy: map[string]any{"version": 1, "rules": s.rules}}
	if len(s.devices) > 0 {
		serving.More["devices"] = s.devices
	}
	if s.store == "postgres" {
		p.postgres, err = startPostgres(ctx, l, s.settings)
		if err != nil {
			return nil, err
		}
		serving.PostgresURL = p.postgres.URL("postgres")
	}
	p.authority, err = cluster.ServeAuthority(ctx, p.options, serving)
	if err != nil {
		return nil, err
	}
	l.atClose(func() { p.authority.Kill() })
	return p, nil
}

func startPostgres(ctx context.Context, l *lab, more map[string]string) (*pgtest.Server, error) {
	settings := map[string]string{"shared_buffers": "128MB"} // as Debian installs it
	maps.Copy(settings, more)
	pg, err := pgtest.New(ctx, pgtest.Options{Settings: settings})
	if err != nil {
		return nil, err
	}
	l.atClose(pg.Stop)
	bin, _ := pgtest.BinDir() // New has found it
	l.noteVersion("Postgres", filepath.Join(bin, "postgres"), "--version")
	return pg, nil
}
