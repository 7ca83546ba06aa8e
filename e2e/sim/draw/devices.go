package draw

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// useDevices adds three devices of two models. It changes most jobs so that they ask for any of them or
// name one, and turns some decisions of operators to them.
func (a *generator) useDevices() {
	devices := []story.Scope{{Name: "device:a1", Model: "a"}, {Name: "device:a2", Model: "a"}, {Name: "device:b1", Model: "b"}}
	for i, line := range a.lines {
		name := oneOf(a, devices...).Name
		switch v := line.Do.(type) {
		case story.Run:
			a.lines[i].Do = a.wantDevices(v, name)
		case story.ForceRelease:
			v.Scope = oneOf(a, v.Scope, name)
			a.lines[i].Do = v
		case story.Drain:
			v.Scope = oneOf(a, v.Scope, name)
			a.lines[i].Do = v
		}
	}
	for _, d := range devices {
		d.MaxHold = drawValueOrZero(a, 8, 25*time.Second)
		a.addLine(0, d)
	}
}

func (a *generator) wantDevices(v story.Run, name string) story.Run {
	isStandalone := v.Key == "" && v.Reservation == "" && v.After == ""
	usesKeep := v.KeepFor != 0 || v.IfKept
	usesOrdinalOrOverride := v.Ordinal != 0 || v.Override
	isPlain := isStandalone && !usesKeep && !usesOrdinalOrOverride
	switch {
	case !isPlain || a.OneIn(4):
	case a.OneIn(4):
		v.Scopes, v.Units = append([]string{name}, v.Scopes[1:]...), 0
	default:
		v.Any = oneOf(a, []string{"a"}, []string{"a"}, []string{"b"}, []string{"a", "a"}, []string{"b", "a"})
		v.Scopes = nil
		v.Units = 0
		v.Supersede = false
		v.Latest = false
	}
	return v
}

// varyHooks takes the reset hook from one node, and lets those of some others heal.
func (a *generator) varyHooks() {
	laptop, heals := oneOf(a, a.nodes...).Name, !a.OneIn(3)
	for i, line := range a.lines {
		n, ok := line.Do.(story.Node)
		if !ok {
			continue
		}
		n.NoHook = n.Name == laptop
		n.Heals = heals && !n.NoHook && !a.OneIn(4)
		a.lines[i].Do = n
		if n.Heals {
			a.checkHealth(n.Name)
		}
	}
}

// checkHealth lets a node try a health check of each device, once. Half of these fail.
func (a *generator) checkHealth(node string) {
	for _, line := range slices.Clone(a.lines) {
		if s, ok := line.Do.(story.Scope); ok && strings.HasPrefix(s.Name, "device:") {
			name := "health-" + node + "-" + strings.TrimPrefix(s.Name, "device:")
			at := a.begin + a.UpTo(a.busy-a.begin)
			a.addLine(at, story.Run{Job: name, On: node, Scopes: []string{s.Name}, Resets: true})
			if a.OneIn(2) {
				a.addLine(at, story.BreakHook{Node: node, For: time.Second + a.drawDuration()})
			}
		}
	}
}

// completeInventory lists every device of a story that has an inventory. varyInventory takes some out again.
func (a *generator) completeInventory() {
	if !slices.ContainsFunc(a.lines, hasModel) {
		return
	}
	for _, name := range devicesByName() {
		i := a.findScopeLine(name)
		if i < 0 {
			a.addLine(0, story.Scope{Name: name, Model: otherModel})
			continue
		}
		s := a.lines[i].Do.(story.Scope)
		s.Model = otherModel
		a.lines[i].Do = s
	}
}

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

const newDevice = "device:new"

// useNewDevice draws jobs on a name outside the inventory, which is listed while they run. They come early,
// because no name skips its reset after a data loss.
func (a *generator) useNewDevice() {
	a.addLine(0, story.Scope{Name: "device:rack", Model: otherModel})
	a.addLine(0, story.Scope{Name: newDevice})
	jobs := a.drawJobChain(a.begin + 10*time.Second + a.drawDuration())
	beside := oneOf(a, jobs[2:]...)
	listedAt := beside.at - a.UpTo(5*time.Second)
	a.addLine(listedAt, story.ListDevice{Name: newDevice, Model: otherModel})
	if a.OneIn(3) {
		a.addLine(listedAt+a.drawDuration(), story.UnlistDevice{Name: newDevice})
	}
	for _, j := range []job{oneOf(a, jobs...), beside} {
		at := j.at + a.UpTo(oneOf(a, 20*time.Millisecond, j.duration()))
		a.addLine(at, oneOf[story.Verb](a,
			story.Partition{Node: j.On, For: a.drawDuration()},
			story.Crash{Node: j.On, For: a.drawDuration()},
			story.BreakHook{Node: j.On, For: a.drawDuration()},
			story.ForceRelease{Scope: newDevice},
		))
	}
}

// drawJobChain adds jobs that use the new device one after another. Some keep it for the next, or hand it on.
func (a *generator) drawJobChain(at time.Duration) (jobs []job) {
	var former job
	for i := range 6 {
		j := a.extraJob(at, newDevice)
		j.Pipeline = fmt.Sprint("n", i)
		switch {
		case former.KeepFor > 0 && !a.OneIn(4):
			j.Pipeline = former.Pipeline
		case i > 0 && a.OneIn(4):
			j.After, j.at = former.Job, former.at+a.UpTo(former.duration())
		}
		j.KeepFor = drawValueOrZero(a, 3, 10*time.Second)
		former = a.addJob(j)
		jobs = append(jobs, j)
		at += j.duration() + a.UpTo(5*time.Second)
	}
	return jobs
}
