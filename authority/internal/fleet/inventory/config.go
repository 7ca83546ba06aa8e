package inventory

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

// maxDevices bounds the devices of one tenant, because one transaction may lock them all.
const maxDevices = 2000

// Entry is a device in the configuration.
type Entry struct {
	Scope  string            `config:"scope"`  // the device, such as `acme/device:rack-1`; required
	Labels map[string]string `config:"labels"` // names and values by which jobs select the device
	Nodes  []string          `config:"nodes"`  // patterns of the nodes that may acquire and reset it; default: all
}

// Parse returns the devices of a configuration, and its problems by paths such as devices[0].scope.
func Parse(entries []Entry) (devices []*Device, problems []policy.Problem) {
	seen, count := map[scope.Scope]int{}, map[string]int{}
	for i, e := range entries {
		add := func(key, format string, args ...any) {
			problems = append(problems, policy.Problem{Path: fmt.Sprintf("devices[%d].%s", i, key), Text: fmt.Sprintf(format, args...)})
		}
		s, err := scope.Parse(e.Scope)
		first, twice := seen[s]
		count[s.Tenant()]++
		switch {
		case err != nil:
			add("scope", "%v", err)
		case s.Kind() != scope.Device || device.IsQueue(s):
			add("scope", "%q: must name one device, for example %s/device:rack-1", e.Scope, s.Tenant())
		case twice:
			add("scope", "%q: is listed in devices[%d] already", e.Scope, first)
		case count[s.Tenant()] == maxDevices+1:
			add("scope", "%q: a tenant can have at most %d devices", e.Scope, maxDevices)
		default:
			seen[s] = i
		}
		labels, err := device.NewLabels(e.Labels)
		if err != nil {
			add("labels", "%v", err)
		}
		devices = append(devices, &Device{Scope: s, Labels: labels, Nodes: e.Nodes})
	}
	return devices, problems
}

// serialLabel is the label that identifies a physical device.
const serialLabel = "serial"

// FindSharedSerials returns a problem for each entry that seems to be the device of an earlier one.
func FindSharedSerials(entries []Entry) (problems []policy.Problem) {
	bySerial := map[string][]Entry{}
	for i, e := range entries {
		serial := e.Labels[serialLabel]
		if serial == "" {
			continue
		}
		if at := slices.IndexFunc(bySerial[serial], e.mayShareNode); at >= 0 {
			problems = append(problems, policy.Problem{
				Path: fmt.Sprintf("devices[%d].labels", i),
				Text: fmt.Sprintf("serial %q: %s has it too, so two jobs could get one device; remove one entry. If they are two devices, give them separate nodes, or rename the label",
					serial, bySerial[serial][at].Scope),
			})
		}
		bySerial[serial] = append(bySerial[serial], e)
	}
	return problems
}

// mayShareNode reports whether one node may reach both entries. Emulators on separate machines have equal serials.
func (e Entry) mayShareNode(other Entry) bool {
	if len(e.Nodes) == 0 || len(other.Nodes) == 0 {
		return true
	}
	for _, ours := range e.Nodes {
		for _, theirs := range other.Nodes {
			if scope.Match(ours, theirs) || scope.Match(theirs, ours) {
				return true
			}
		}
	}
	return false
}
