package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/device"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
)

// upPolicy is the policy of `make up`. The examples of the manual rely on its rules.
const upPolicy = `version: 1
rules:
  - match: acme/environment:prod
    # The provider of the demo compares tokens, so a late write of the former
    # holder cannot land, and plans are written whole: what an interrupted
    # deployer left behind needs no inspection. Elsewhere the default for
    # environments is reconcile: the scope stays closed until somebody looked.
    why: the provider compares tokens and plans are written whole
    on_unclean_end: free
  - match: acme/environment:billing
    # Here somebody must look: a half-done change of the billing environment
    # costs money.
    why: a half-done change costs money
    on_unclean_end: reconcile
  - match: acme/environment:*
    why: a job for one environment need not wait for a release that needs several
    pass_for: 5m
    max_hold: 12h
`

// running is what startDetachedStack leaves for stopDetachedStack.
type running struct {
	PIDs []int `json:"pids"`
}

// startDetachedStack starts a stack that outlives this process and prints how to use it.
func startDetachedStack(ctx context.Context, bin, dir string, out io.Writer) (err error) {
	dir, err = filepath.Abs(dir)
	if err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists: a stack may be running; end it with `make down`", dir)
	} else if err != nil {
		return fmt.Errorf("make directory: %w", err)
	}
	s := &stack{opts: cluster.Options{Bin: bin, Dir: dir, Detached: true}}
	var web *cluster.Process
	defer func() {
		if err != nil {
			if web != nil {
				err = errors.Join(err, web.Stop())
			}
			err = errors.Join(err, s.close(), os.RemoveAll(dir))
		}
	}()
	web, to, err := startProviders(ctx, dir)
	if err != nil {
		return err
	}
	if err := s.start(ctx, to, upPolicy); err != nil {
		return err
	}
	text, err := json.Marshal(running{PIDs: []int{s.a.PID(), s.b.PID(), s.authority.PID(), web.PID()}})
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "stack.json"), text, 0o600); err != nil {
		return fmt.Errorf("write stack.json: %w", err)
	}
	s.printUsage(out, to)
	return nil
}

func (s *stack) printUsage(out io.Writer, to upstreams) {
	fmt.Fprintf(out, `A stack is running; make down ends it.

authority   people %s   health and metrics http://%s
dashboard   https://%s   sign in with the token in %s
node-a      socket %s
node-b      socket %s
provider    http://%s, called "plans" by both sidecars
board       %s, called "console" for %s

For operator commands:
  export PATH=%s:$PATH
  export FORGEYARD_CONFIG=%s
  export FORGEYARD_SOCKET=%s
`, s.authority.OperatorAPI, s.authority.Ops, s.authority.OperatorAPI, s.authority.AdminTokenFile, s.a.Socket, s.b.Socket,
		to.Plans, to.Board, board, s.opts.Bin, s.authority.OperatorConfig, s.a.Socket)
}

// startProviders runs the provider of plans and the board as a process of their own.
func startProviders(ctx context.Context, dir string) (*cluster.Process, upstreams, error) {
	var to upstreams
	self, err := os.Executable()
	if err != nil {
		return nil, to, err
	}
	p, err := cluster.Start(cluster.Command{Name: "providers", Path: self, Args: []string{"-dir", dir, "providers"}, Dir: dir, Detached: true})
	if err != nil {
		return nil, to, err
	}
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if text, err := os.ReadFile(filepath.Join(dir, "providers.json")); err == nil {
			err := json.Unmarshal(text, &to)
			return p, to, err
		}
		select {
		case <-tick.C:
		case <-p.Gone():
			return p, to, fmt.Errorf("providers ended:\n%s", p.Tail())
		case <-ctx.Done():
			return p, to, ctx.Err()
		}
	}
}

// serveProviders is their process.
func serveProviders(ctx context.Context, dir string) error {
	var listeners [2]net.Listener
	for i := range listeners {
		var err error
		listeners[i], err = net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
	}
	text, err := json.Marshal(upstreams{Plans: listeners[0].Addr().String(), Board: listeners[1].Addr().String()})
	if err != nil {
		return err
	}
	path := filepath.Join(dir, "providers.json")
	if err := atomicfile.WriteUnsynced(path, text, 0o600); err != nil {
		return err
	}
	defer new(device.Lab).Serve(listeners[1], "board-1").Close()
	srv := &http.Server{Handler: provider.New(), ReadHeaderTimeout: 10 * time.Second}
	defer context.AfterFunc(ctx, func() { srv.Close() })()
	if err := srv.Serve(listeners[0]); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// stopDetachedStack ends the processes of startDetachedStack, and removes what they made.
func stopDetachedStack(dir string, out io.Writer) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join(dir, "stack.json"))
	if errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintln(out, "no stack is running")
		return nil
	}
	if err != nil {
		return fmt.Errorf("read stack: %w", err)
	}
	var r running
	if err := json.Unmarshal(text, &r); err != nil {
		return fmt.Errorf("read stack.json: %w", err)
	}
	for _, pid := range r.PIDs {
		if err := stopProcess(pid, dir); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("remove files: %w", err)
	}
	fmt.Fprintln(out, "the stack has ended")
	return nil
}

// stopProcess stops a process of the stack: one whose command line names its
// directory, so that a number that was given to somebody else is left alone.
func stopProcess(pid int, dir string) error {
	ours := func() bool {
		line, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cmdline"))
		return err == nil && bytes.Contains(line, []byte(dir)) // a zombie has no command line
	}
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for began := time.Now(); ours(); <-tick.C {
		sig := syscall.SIGTERM
		if time.Since(began) > 10*time.Second {
			sig = syscall.SIGKILL
		}
		if err := syscall.Kill(pid, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("end process %d: %w", pid, err)
		}
	}
	return nil
}
