package draw

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// otherModel is the model of the devices that jobs ask for only by name.
const otherModel = "other"

func devicesByName() []string { return []string{"device:board", "device:unseen"} }

// varyInventory decides when the inventory lists each device that jobs ask for only by name.
func (a *generator) varyInventory() {
	hasInventory := slices.ContainsFunc(a.lines, hasModel)
	for _, name := range devicesByName() {
		if i := a.findScopeLine(name); i >= 0 {
			s := a.drawListings(a.lines[i].Do.(story.Scope), hasInventory)
			a.lines[i].Do = s
		}
	}
}

// findScopeLine returns the index of the first line that describes a scope, or -1.
func (a *generator) findScopeLine(name string) int {
	return slices.IndexFunc(a.lines, func(line story.Line) bool {
		s, ok := line.Do.(story.Scope)
		return ok && s.Name == name
	})
}

// drawListings returns the device as the story begins, and adds the reloads that list it or remove it.
func (a *generator) drawListings(s story.Scope, hasInventory bool) story.Scope {
	isListed := hasInventory && a.OneIn(4)
	if !isListed {
		s.Model = ""
	}
	if !hasInventory { // the first inventory comes before the first job, or after some
		at := oneOf(a, 0, 0, a.drawTimeAfter(a.begin))
		a.addLine(at, story.ListDevice{Name: "device:spare", Model: otherModel})
	}
	at := a.begin
	for range oneOf(a, 0, 1, 1, 1, 2, 3) {
		at = a.drawTimeAfter(at)
		if isListed {
			a.addLine(at, story.UnlistDevice{Name: s.Name})
		} else {
			a.addLine(at, story.ListDevice{Name: s.Name, Model: otherModel})
		}
		isListed = !isListed
	}
	return s
}

func (a *generator) drawTimeAfter(at time.Duration) time.Duration {
	return at + a.UpTo(max(a.busy-at, time.Second))
}

func hasModel(line story.Line) bool {
	s, ok := line.Do.(story.Scope)
	return ok && s.Model != ""
}
