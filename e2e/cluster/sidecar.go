package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// SidecarReady is what a sidecar announces.
type SidecarReady struct {
	Socket    string `json:"socket"`
	Proxy     string `json:"proxy"`
	Ops       string `json:"ops"`
	Node      string `json:"node"`
	ProcessID int    `json:"pid"`
}

func (r SidecarReady) pid() int { return r.ProcessID }

// Session holds the figures of a sidecar's liveness.
type Session struct {
	TTL            time.Duration `yaml:"ttl"`
	Interval       time.Duration `yaml:"interval"`
	UncertainAfter time.Duration `yaml:"uncertain_after"`
	KillGrace      time.Duration `yaml:"kill_grace"`
	Margin         time.Duration `yaml:"margin"`
	Grace          time.Duration `yaml:"grace"` // zero turns it off
}

// withoutGrace returns the keys that every release knows.
func (s Session) withoutGrace() map[string]time.Duration {
	return map[string]time.Duration{
		"ttl":             s.TTL,
		"interval":        s.Interval,
		"uncertain_after": s.UncertainAfter,
		"kill_grace":      s.KillGrace,
		"margin":          s.Margin,
	}
}

// InstalledSession has the default times of a sidecar.
func InstalledSession() Session {
	times := lease.DefaultBudget()
	return Session{
		TTL:            times.TTL,
		Interval:       times.Interval,
		UncertainAfter: times.UncertainAfter,
		KillGrace:      times.KillGrace,
		Margin:         times.Margin,
		Grace:          2 * time.Minute,
	}
}

// LongSession is the longest that an authority accepts by default, so that a busy machine ends no hold.
func LongSession() Session {
	return Session{TTL: time.Minute, Interval: time.Second, UncertainAfter: 40 * time.Second, KillGrace: 2 * time.Second, Margin: 13 * time.Second}
}

// Provider is one upstream of a sidecar's proxy.
type Provider struct {
	Name    string   `yaml:"name"`
	URL     string   `yaml:"url"`
	Profile string   `yaml:"profile,omitempty"` // what is known of its operations
	Scopes  []string `yaml:"scopes,omitempty"`

	CAFile           string           `yaml:"ca_file,omitempty"`
	ReuseWithin      time.Duration    `yaml:"reuse_within,omitempty"`
	FencingSignature bool             `yaml:"fencing_signature,omitempty"`
	Routes           []map[string]any `yaml:"routes,omitempty"` // as its configuration has them
}

// Cleaning is a reset hook.
type Cleaning struct {
	Match   string        `yaml:"match"`
	Command []string      `yaml:"command"`
	Timeout time.Duration `yaml:"timeout"`
	Every   time.Duration `yaml:"every,omitempty"`
}

// SidecarConfig is the part of a sidecar's configuration that scenarios set.
type SidecarConfig struct {
	Node      string
	Tenants   []string // of its certificate from a served authority; none: acme
	Session   Session
	Providers []Provider
	Cleaning  []Cleaning
	Settle    time.Duration
	CallLimit time.Duration  // of one HTTP call; 0: the sidecar's default
	Via       string         // address for nodes to dial instead of the authority's
	Addresses []string       // several, instead of Via
	Site      string         // that its authority must be; empty: any
	Network   string         // file of the network namespace that it runs in; empty: this process' own
	Contained bool           // run as process 1 of a container; needs root
	More      map[string]any // further keys of the configuration
}

// Sidecar is one sidecar. Its data directory stays the same over restarts.
type Sidecar struct {
	*Process
	SidecarReady
	opts    Options
	dir     string
	network string

	contained bool
}

// DataDir is where it keeps its cache and journal.
func (s *Sidecar) DataDir() string { return s.dir }

// StartSidecar enrols and starts one.
func StartSidecar(ctx context.Context, opts Options, a *Authority, c SidecarConfig) (*Sidecar, error) {
	s := &Sidecar{opts: opts, dir: filepath.Join(opts.Dir, c.Node), network: c.Network, contained: c.Contained}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return nil, fmt.Errorf("start sidecar: %w", err)
	}
	nodes := a.Nodes
	if c.Via != "" {
		nodes = c.Via
	}
	settle := c.Settle
	if settle == 0 {
		settle = 5 * time.Second
	}
	identity, err := a.issueNodeCredentials(c.Node, s.dir, c.Tenants)
	if err != nil {
		return nil, fmt.Errorf("start sidecar: %w", err)
	}
	identity["addresses"] = []string{nodes}
	if len(c.Addresses) > 0 {
		identity["addresses"] = c.Addresses
	}
	if c.Site != "" {
		identity["site"] = c.Site
	}
	proxy := map[string]any{"listen": "127.0.0.1:0"}
	if c.CallLimit != 0 {
		proxy["call_limit"] = c.CallLimit.String()
	}
	config := map[string]any{
		"node": c.Node, "data_dir": s.dir, "authority": identity,
		"session": c.Session, "settle_timeout": settle.String(),
		"local":     map[string]any{"socket": filepath.Join(s.dir, "local.sock")},
		"proxy":     proxy,
		"ops":       map[string]any{"listen": "127.0.0.1:0"},
		"providers": c.Providers, "cleaning": c.Cleaning, "log": map[string]any{"level": "info", "format": "console"},
	}
	if opts.PredatesGrace {
		config["session"] = c.Session.withoutGrace()
	}
	maps.Copy(config, c.More)
	if err := writeYAML(s.configPath(), config); err != nil {
		return nil, fmt.Errorf("start sidecar: %w", err)
	}
	return s, s.Restart(ctx)
}

// Restart starts a stopped sidecar again.
func (s *Sidecar) Restart(ctx context.Context) error {
	announced := filepath.Join(s.dir, "ready.json")
	if s.contained {
		if err := os.Remove(announced); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("start sidecar: %w", err)
		}
	}
	p, err := Start(Command{
		Name:      filepath.Base(s.dir),
		Path:      s.opts.programPath("forgeyard-sidecar"),
		Args:      []string{"run", "--config", s.configPath()},
		Dir:       s.opts.Dir,
		Detached:  s.opts.Detached,
		Network:   s.network,
		Contained: s.contained,
	})
	if err != nil {
		return err
	}
	p.drains = true
	ready, err := awaitReady[SidecarReady](ctx, p, announced)
	if err != nil {
		return errors.Join(err, p.Stop())
	}
	s.Process, s.SidecarReady = p, ready
	return nil
}

// Reload replaces keys at the top of the configuration, and sends SIGHUP. It does not wait for the result.
func (s *Sidecar) Reload(keys map[string]any) error {
	if err := replaceKeys(s.configPath(), keys); err != nil {
		return fmt.Errorf("reload sidecar: %w", err)
	}
	return s.Signal(syscall.SIGHUP)
}

// Wake continues a paused sidecar. One that was paused in the middle of a call until
// the kernel ended it is started again, as its service manager does.
func (s *Sidecar) Wake(ctx context.Context) error {
	select {
	case <-s.Gone():
		return s.Restart(ctx)
	default:
		return s.Resume()
	}
}

func (s *Sidecar) configPath() string { return filepath.Join(s.dir, "sidecar.yaml") }

// Local speaks to the sidecar's own API.
func (s *Sidecar) Local() *Local { return NewLocal(s.Socket) }
