package doctor

import (
	"fmt"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
)

// checkDeviceResets reports the devices that need a repair, and no check or reopening. Like the gauge
// concurrency_device_down, it leaves out those that an operator has drained.
func checkDeviceResets(f *facts) verdict {
	v := verdict{summary: fmt.Sprintf("Checked %s.", formatCount(len(f.inventory.All()), "device"))}
	closures := f.judgeClosedScopes()
	for _, r := range f.Scopes {
		c := closures[r.Scope]
		if c == nil || f.rules.CheckOwnedHere(r.Scope) != nil {
			continue
		}
		if f.healsByItself(c) && c.Reset.IsOverdue && !c.Reset.IsDrained {
			found := v.addFinding(Warning, "%s is out of service: %s.", r.Scope, c.Reset).withScope(r.Scope)
			f.adviseReopen(found, c)
		}
	}
	return v
}

// healsByItself reports whether the next successful reset opens a device of the inventory, and undoes its effects.
func (f *facts) healsByItself(c *operator.Closure) bool {
	isLeftToHook := c.Reset != nil && (c.Reset.IsAutomatic || c.Reset.IsOverdue)
	return isLeftToHook && f.inventory.Find(c.Record.Scope) != nil
}
