package sidecar

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/atomicfile"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/joblisten"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// listeners are what callers connect to.
type listeners struct {
	proxy, local, ops net.Listener
}

func (s *Sidecar) openListeners() (l listeners, err error) {
	if l.proxy, err = s.listenProxy(); err != nil {
		return l, fmt.Errorf("listen for the proxy: %w", err)
	}
	if l.local, err = localapi.Listen(s.cfg.Socket()); err != nil {
		return l, err
	}
	if s.cfg.Ops.Listen != "" {
		if l.ops, err = net.Listen("tcp", s.cfg.Ops.Listen); err != nil {
			return l, fmt.Errorf("listen for operators: %w", err)
		}
	}
	return l, nil
}

// listenProxy uses the port of the previous process if none is configured. Controllers can then
// continue with the base URLs that they have.
func (s *Sidecar) listenProxy() (net.Listener, error) {
	former := s.previousProxyAddress()
	if former == "" {
		return s.sockets.Listen("tcp", s.cfg.Proxy.Listen)
	}
	l, err := s.sockets.Listen("tcp", former)
	if err == nil {
		return l, nil
	}
	s.log.Warn("the former port of the proxy is in use: base URLs from before the restart do not work", zap.String("address", former), zap.Error(err))
	return s.sockets.Listen("tcp", s.cfg.Proxy.Listen)
}

// listenForJob listens in the network namespace of a job until the gate forgets its hold. So a job whose
// hold is lost still learns why its requests are refused.
func (s *Sidecar) listenForJob(key ownership.Key, offer joblisten.Offer) error {
	withdraw, err := s.sockets.forJobs.Add(offer)
	if err != nil {
		return err
	}
	s.gate.OnForget(key, withdraw)
	if s.gate.Term(key).State == "" { // it was forgotten before
		withdraw()
	}
	return nil
}

// previousProxyAddress is the address that the process before this one announced; empty
// when a port is configured, or nothing was announced for that host.
func (s *Sidecar) previousProxyAddress() string {
	host, port, err := net.SplitHostPort(s.cfg.Proxy.Listen)
	if err != nil || port != "0" {
		return ""
	}
	text, err := os.ReadFile(filepath.Join(s.cfg.DataDir, readyFile))
	if err != nil {
		return ""
	}
	var r Ready
	if json.Unmarshal(text, &r) != nil {
		return ""
	}
	_, port, err = net.SplitHostPort(r.Proxy)
	if err != nil {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// readyFile is in the data directory.
const readyFile = "ready.json"

// Ready is what ready.json in the data directory says once everything serves.
type Ready struct {
	Node   string `json:"node"`
	PID    int    `json:"pid"`
	Socket string `json:"socket"`
	Proxy  string `json:"proxy"`
	Ops    string `json:"ops"`
}

// Serving yields what ready.json says, once, when everything is served.
func (s *Sidecar) Serving() <-chan Ready { return s.serving }

// writeReadyFile writes ready.json. If the disk is full, everything else serves all the same, and
// writeLater is not nil: it returns when the file is written, or with ctx.
func (s *Sidecar) writeReadyFile(l listeners, writeFile func(path string, text []byte, mode fs.FileMode) error) (writeLater func(ctx context.Context), err error) {
	r := Ready{Node: s.cfg.Node, PID: os.Getpid(), Socket: s.cfg.Socket(), Proxy: l.proxy.Addr().String()}
	if l.ops != nil {
		r.Ops = l.ops.Addr().String()
	}
	text, err := json.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("announce: %w", err)
	}
	path := filepath.Join(s.cfg.DataDir, readyFile)
	write := func() error { return writeFile(path, append(text, '\n'), 0o600) }
	switch err := write(); {
	case atomicfile.NoSpace(err):
		s.log.Error("the disk is full: the sidecar serves, and writes this file when there is space", zap.String("file", path), zap.Error(err))
		writeLater = func(ctx context.Context) { s.retryWhileDiskFull(ctx, write) }
	case err != nil:
		return nil, fmt.Errorf("announce: %w", err)
	}
	s.serving <- r
	return writeLater, nil
}
