package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// board is the device of `make up`.
const board = "acme/device:board-1"

// The sessions of the two sidecars. A is short, so that the story does not
// wait long for its expiry; B has time for an authority that restarts.
func sessionA() cluster.Session {
	return cluster.Session{
		TTL:            4 * time.Second,
		Interval:       time.Second,
		UncertainAfter: 2 * time.Second,
		KillGrace:      500 * time.Millisecond,
		Margin:         time.Second,
	}
}

func sessionB() cluster.Session {
	return cluster.Session{
		TTL:            30 * time.Second,
		Interval:       time.Second,
		UncertainAfter: 3 * time.Second,
		KillGrace:      time.Second,
		Margin:         4 * time.Second,
	}
}

// stack is everything that runs.
type stack struct {
	opts      cluster.Options
	authority *cluster.Authority
	a, b      *cluster.Sidecar
	jobs      []*job
}

// upstreams are the addresses of what the sidecars lead to. The board may be empty:
// then there is none.
type upstreams struct {
	Plans string `json:"plans"`
	Board string `json:"board"`
}

// start runs the authority and both sidecars, which reset the board after each of
// its holders.
func (s *stack) start(ctx context.Context, to upstreams, policy string) error {
	var err error
	if to.Board != "" {
		s.opts.DevConfig = "devices:\n  - {scope: " + board + ", labels: {model: demo, serial: B-001}}\n"
	}
	s.authority, err = cluster.StartAuthority(ctx, s.opts, policy)
	if err != nil {
		return err
	}
	a := cluster.SidecarConfig{Node: "node-a", Session: sessionA(), Providers: []cluster.Provider{{Name: "plans", URL: "http://" + to.Plans}}}
	if to.Board != "" {
		self, err := os.Executable()
		if err != nil {
			return err
		}
		a.Providers = append(a.Providers, cluster.Provider{Name: "console", URL: "tcp://" + to.Board, Scopes: []string{board}})
		a.Cleaning = []cluster.Cleaning{{Match: board, Command: []string{self, "-board", to.Board, "device", "reset:"}, Timeout: 10 * time.Second}}
	}
	s.a, err = cluster.StartSidecar(ctx, s.opts, s.authority, a)
	if err != nil {
		return err
	}
	b := a
	b.Node, b.Session = "node-b", sessionB()
	s.b, err = cluster.StartSidecar(ctx, s.opts, s.authority, b)
	return err
}

// close ends every process of the stack.
func (s *stack) close() error {
	var errs []error
	for _, j := range s.jobs {
		j.input.Close() // the story may have closed it
		errs = append(errs, j.Stop())
	}
	for _, sc := range []*cluster.Sidecar{s.a, s.b} {
		if sc != nil && sc.Process != nil {
			errs = append(errs, sc.Stop())
		}
	}
	if s.authority != nil && s.authority.Process != nil {
		errs = append(errs, s.authority.Stop())
	}
	return errors.Join(errs...)
}
