package draw

import (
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
