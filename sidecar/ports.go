package sidecar

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi"
	"github.com/forgeyard/concurrency/sidecar/internal/process/portguard"
	"github.com/forgeyard/concurrency/sidecar/internal/process/ports"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// portListInterval is how often watchPorts asks the authority for the ports of the devices.
const portListInterval = time.Minute

func (s *Sidecar) newPortGuard() *portguard.Guard {
	return portguard.New(portguard.Config{
		Dir:             filepath.Join(s.cfg.DataDir, "ports"),
		Holds:           s.gate,
		Clock:           s.clock,
		Log:             s.log.With(zap.String("node", s.cfg.Node)),
		ListDevicePaths: s.listDevicePaths,
	})
}

// listDevicePaths does not wait for a connection, so that an outage delays no confined job.
func (s *Sidecar) listDevicePaths(ctx context.Context) (map[string][]string, error) {
	if s.uplink.Address() == "" {
		return nil, keeper.ErrUnreachable
	}
	return s.uplink.ListDevicePaths(ctx)
}

// watchPorts lets the heartbeats report the ports that are missing. The former list of ports stays while the
// authority does not respond.
func (s *Sidecar) watchPorts(ctx context.Context) {
	var devices map[string][]string
	var listDue boottime.Instant
	for clock.Wait(ctx, s.clock, s.cfg.Session.Interval) == nil {
		now := s.clock.Boot()
		if s.uplink.Address() != "" && !now.Before(listDue) {
			listDue = now.Add(portListInterval)
			limited, cancel := context.WithTimeout(ctx, s.cfg.Session.Interval)
			listed, err := s.uplink.ListDevicePaths(limited)
			cancel()
			if err == nil {
				devices = listed
			}
		}
		s.health.SetMissingPorts(ports.ListAbsent(devices))
	}
}

// searchProcesses finds the processes of an ended hold, and those that have a port of its device open.
func (s *Sidecar) searchProcesses(search node.Search) []node.Survivor {
	found := localapi.SearchProcesses(search)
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
