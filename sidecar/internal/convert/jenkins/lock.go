package jenkins

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

func (r *reader) readLockStep(c call, in region) error {
	at, arguments := c.name.at, parseNamedArguments(c.arguments, "resource")
	wants, err := r.readLockScopes(at, arguments)
	if err != nil || wants == nil {
		return err
	}
	l := plan.Lock{Wants: wants, Mode: lease.ModeQueue, SkipIfBusy: r.readBoolArgument(arguments, "skipIfLocked"), Wait: r.readLockTimeout(at, arguments)}
	l.Priority = r.plan.Priority(at, r.readIntArgument(arguments, "priority", 0))
	if r.readBoolArgument(arguments, "inversePrecedence") && !l.SkipIfBusy {
		if in.milestones > 0 { // the newest build goes first, and its milestone aborts the others
			l.Mode = lease.ModeLatest
			r.plan.Notef(at, "inversePrecedence replaces only waiting builds of the same job; other jobs and branches run in the order in which they ask")
		} else {
			r.plan.Notef(at, "inversePrecedence is not converted, so builds run in the order in which they ask; --mode latest would run only the newest")
		}
	}
	for name, e := range arguments {
		switch name {
		case "resource", "label", "quantity", "extra", "skipIfLocked", "priority", "inversePrecedence", "timeoutForAllocateResource", "timeoutUnit":
		case "variable":
			r.plan.Notef(e[0].at, "the variable %.60s is not set; FORGEYARD_SLOTS has the numbers of a label's resources, from 0 in the order of their declaration", e.sourceText())
		default:
			r.plan.Notef(e[0].at, "not converted: the argument %.40q of lock", cmp.Or(name, e.sourceText()))
		}
	}
	r.addRegionLock(at, l, in)
	return nil
}

// readLockScopes returns the scopes of a lock with those of `extra`. If one of them cannot be read, it returns
// nil and adds a note.
func (r *reader) readLockScopes(at plan.Position, arguments map[string]expression) ([]plan.Want, error) {
	all, readable := listResourceArguments(arguments)
	if !readable {
		r.plan.LeaveOutLockf(at, "the resources of this lock are only known in a build")
		return nil, nil
	}
	if len(all) > lease.MaxScopes {
		return nil, at.Errorf("the lock has %d resources and labels, must have at most %d", len(all), lease.MaxScopes)
	}
	var out []plan.Want
	for _, entry := range all {
		w, err := r.readLockScope(at, entry)
		if err != nil || w.Parts == nil {
			return nil, err
		}
		same := slices.IndexFunc(out, func(other plan.Want) bool {
			return other.Type == w.Type && (other.Parts[0].Source == w.Parts[0].Source || w.Parts[0].IsLiteral() && slices.Equal(other.Parts[0].Pieces, w.Parts[0].Pieces))
		})
		if same < 0 {
			out = append(out, w)
		} else {
			out[same].Units = min(out[same].Units+w.Units, w.Capacity)
		}
	}
	return out, nil
}

// listResourceArguments returns the arguments that name a resource or a label: those of the lock,
// and each of `extra`.
func listResourceArguments(arguments map[string]expression) (all []map[string]expression, readable bool) {
	names := func(m map[string]expression) bool { return m["resource"] != nil || m["label"] != nil }
	if names(arguments) {
		all = append(all, arguments)
	}
	if extra := arguments["extra"]; extra != nil {
		if len(extra) > 1 || !extra[0].opensWith('[') {
			return nil, false
		}
		for _, e := range splitTokens(extra[0].inner, ",") {
			entry := parseNamedArguments(e, "")
			if !names(entry) {
				return nil, false
			}
			all = append(all, entry)
		}
	}
	return all, len(all) > 0
}

// readLockScope returns the scope of a resource or a label. It has no name if it cannot be converted.
func (r *reader) readLockScope(at plan.Position, entry map[string]expression) (plan.Want, error) {
	typ := "label"
	if e := entry[typ]; e == nil || e.isString() && slices.Equal(e[0].pieces, []string{""}) {
		typ = "resource"
	}
	if n := len(entry[typ].sourceText()); n == 0 || n > plan.MaxName {
		return plan.Want{}, at.Errorf("the lock must name its %s in 1 to %d bytes", typ, plan.MaxName)
	}
	v := entry[typ].toPlanValue()
	w := plan.Want{Type: typ, Parts: []plan.Value{v}, At: at, Setting: "lock of the " + typ}
	if v.IsLiteral() && v.Pieces[0] == "" {
		return plan.Want{}, at.Errorf("the lock must name a resource or a label")
	}
	if typ == "resource" {
		r.pools.recordLockByName(v, at)
		return w, nil
	}
	if strings.ContainsAny(strings.Join(v.Pieces, ""), " &|!()") {
		r.plan.LeaveOutLockf(at, "the label %.60s is an expression, and a scope is one pool", v.Source)
		return plan.Want{}, nil
	}
	quantity := r.readIntArgument(entry, "quantity", 1)
	if quantity < 0 || quantity > policy.MaxCapacity {
		return plan.Want{}, at.Errorf("quantity %d: must be 0 to %d", quantity, policy.MaxCapacity)
	}
	r.pools.setCapacityAndUnits(r.plan, &w, quantity)
	return w, nil
}

// readLockTimeout returns the longest wait of a lock, or 0 if it has none.
func (r *reader) readLockTimeout(at plan.Position, arguments map[string]expression) time.Duration {
	n := r.readIntArgument(arguments, "timeoutForAllocateResource", 0)
	name := cmp.Or(strings.Trim(arguments["timeoutUnit"].sourceText(), `'"`), "MINUTES")
	unit := map[string]time.Duration{"SECONDS": time.Second, "MINUTES": time.Minute, "HOURS": time.Hour, "DAYS": 24 * time.Hour}[strings.ToUpper(name)]
	switch {
	case n <= 0:
		return 0
	case unit == 0:
		r.plan.Notef(at, "not converted: the timeout, because its unit %.40q is not SECONDS, MINUTES, HOURS or DAYS", name)
		return 0
	case int64(n) > int64(lease.MaxWait/unit):
		r.plan.Notef(at, "the timeout is cut to 7 days, the longest wait of a request")
		return lease.MaxWait
	}
	return time.Duration(n) * unit
}
