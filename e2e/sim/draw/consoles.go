package draw

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// holdConsoles cuts off a job that has an open connection to a device. A rival waits, and most outages meet a
// further fault.
func (a *generator) holdConsoles() {
	withGrace := a.listNodesWithLongGrace()
	if len(withGrace) == 0 {
		return
	}
	node := oneOf(a, withGrace...)
	device := story.Scope{Name: "device:console"}
	if slices.ContainsFunc(a.lines, hasModel) {
		device.Model = otherModel
	}
	a.addLine(0, device)

	at := a.begin + a.UpTo((a.busy-a.begin)/2)
	j := a.extraJob(at, device.Name)
	j.On = node.Name
	j.Command = false
	j.Gated = true
	j.Calls = 1
	j.Short = true
	j.Each = time.Minute + a.UpTo(90*time.Second)
	a.addJob(j)

	cutAt := at + 2*time.Second + a.UpTo(3*time.Second)
	a.addLine(cutAt, story.Partition{Node: node.Name, For: 20*time.Second + a.UpTo(130*time.Second)})
	a.addJob(a.extraJob(cutAt+a.UpTo(10*time.Second), device.Name))

	faultAt := min(cutAt+a.UpTo(30*time.Second), a.busy)
	switch a.IntN(5) {
	case 0:
		a.addLine(faultAt, story.ForceRelease{Scope: device.Name, Accept: a.OneIn(4)})
	case 1:
		a.addLine(faultAt, story.Revoke{Node: node.Name, For: a.drawDuration()})
	case 2:
		a.addLine(faultAt, story.Freeze{Node: node.Name, For: 20*time.Second + a.UpTo(2*time.Minute)})
	case 3:
		a.addLine(max(at-time.Second, time.Second), story.Failover{Authority: a.authorities[0].Name, Lag: cutAt - at, For: 20 * time.Second})
	}
}
