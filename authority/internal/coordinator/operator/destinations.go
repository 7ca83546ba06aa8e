package operator

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// maxAdvisedDestinations is how many destinations one sentence names.
const maxAdvisedDestinations = 20

// Destination stands for the effects that have one name, such as all ssh sessions to one host.
type Destination struct {
	Name   string
	Count  int
	LastAt time.Time // when the last of them began
}

// GroupByDestination returns the destinations of the effects, sorted by name.
func GroupByDestination(effects []effect.Effect) []Destination {
	byName := map[string]Destination{}
	for _, e := range effects {
		name := e.Name()
		d := byName[name]
		d.Name = name
		d.Count++
		if e.StartedAt.After(d.LastAt) {
			d.LastAt = e.StartedAt
		}
		byName[name] = d
	}
	var out []Destination
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		out = append(out, byName[name])
	}
	return out
}

// String returns the name with the count, as in "ssh to web1 (3 times)".
func (d Destination) String() string {
	if d.Count == 1 {
		return d.Name
	}
	return fmt.Sprintf("%s (%d times)", d.Name, d.Count)
}

func describeDestinations(effects []effect.Effect) string {
	var names []string
	for _, d := range GroupByDestination(effects) {
		names = append(names, d.String())
	}
	return safetext.JoinFirst(names, maxAdvisedDestinations, ", ")
}
