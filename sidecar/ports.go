package sidecar

import (
	"context"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi"
	"github.com/forgeyard/concurrency/sidecar/internal/process/portguard"
	"github.com/forgeyard/concurrency/sidecar/internal/required"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func (s *Sidecar) newPortGuard() *portguard.Guard {
	return portguard.New(required.Fields(portguard.Config{
		Dir:             filepath.Join(s.cfg.DataDir, "ports"),
		Holds:           s.gate,
		Clock:           s.clock,
		Log:             s.log.With(zap.String("node", s.cfg.Node)),
		ListDevicePaths: s.listDevicePaths,
	}))
}

// listDevicePaths does not wait for a connection, so that an outage delays no confined job.
func (s *Sidecar) listDevicePaths(ctx context.Context) (map[string][]string, error) {
	if s.uplink.Address() == "" {
		return nil, keeper.ErrUnreachable
	}
	return s.uplink.ListDevicePaths(ctx)
}

// watchPorts lets the heartbeats report the ports that are missing.
func (s *Sidecar) watchPorts(ctx context.Context) {
	for clock.Wait(ctx, s.clock, s.cfg.Session.Interval) == nil {
		isConnected := s.uplink.Address() != ""
		if isConnected {
			s.health.SetMissingPorts(s.ports.ListMissing(ctx))
		}
	}
}

// searchProcesses finds the processes of an ended hold, those of its job's step, and those that have a port of its
// device open.
func (s *Sidecar) searchProcesses(search node.Search) []node.Survivor {
	found := localapi.SearchProcesses(search)
	if search.Step != nil {
		found = append(found, s.steps.Search(search.Hold, *search.Step)...)
	}
	if search.Ports == nil {
		return found
	}
	for _, user := range s.ports.Search(*search.Ports) {
		isListed := slices.ContainsFunc(found, func(known node.Survivor) bool { return known.PID == user.PID })
		if !isListed {
			found = append(found, user)
		}
	}
	return found
}
