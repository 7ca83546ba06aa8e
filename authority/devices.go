package authority

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/inventory"
	"github.com/forgeyard/concurrency/shared/conffile"
)

// parseDevices returns the inventory of the configuration, and adds its problems to p.
func (c Config) parseDevices(p *conffile.Problems) []*inventory.Device {
	devices, problems := inventory.Parse(c.Devices)
	for _, problem := range problems {
		p.Add(problem.Path, errors.New(problem.Text))
	}
	for i, d := range devices {
		for j, pattern := range d.Nodes {
			if problem := access.CheckNodePattern(pattern); problem != "" {
				p.Add(fmt.Sprintf("devices[%d].nodes[%d]", i, j), errors.New(problem))
			}
		}
	}
	return devices
}

func (r *rights) applyDevices(ctx context.Context, cfg Config) (changed bool, err error) {
	var p conffile.Problems
	devices := cfg.parseDevices(&p)
	if err := p.Err(); err != nil || reflect.DeepEqual(cfg.Devices, r.devices) {
		return false, err
	}
	r.replaceDevices(ctx, devices)
	r.devices = cfg.Devices
	return true, nil
}
