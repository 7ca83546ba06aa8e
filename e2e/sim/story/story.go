package story

import (
	"reflect"
	"slices"
	"time"
)

// Story is a list of lines in the order of their times.
type Story []Line

// Line is something that happens at a virtual time.
type Line struct {
	At time.Duration
	Do Verb
}

// Until returns the lines up to a time. Faults that would last longer end then.
func (s Story) Until(end time.Duration) (out Story) {
	for _, l := range s {
		if f, ok := reflect.TypeOf(l.Do).FieldByName("For"); ok {
			lasts := time.Duration(reflect.ValueOf(l.Do).Field(f.Index[0]).Int())
			l.Do = withField(l.Do, f.Index[0], reflect.ValueOf(min(lasts, end-l.At)))
		}
		if l.At <= end {
			out = append(out, l)
		}
	}
	return out
}

// Verb is a value of one of the types of Verbs.
type Verb any

// Verbs lists the whole language.
func Verbs() []Verb {
	return slices.Concat([]Verb{
		Authority{}, Scope{}, Node{}, Run{}, Dump{}, EndRecovery{}, Fill{}, Expect{}, Join{}, ExpectOwner{}, WayBack{},
	}, actionVerbs(), inventoryVerbs(), Faults(), GuestFaults(), FailoverFaults(), SiteFaults())
}

// Faults lists the verbs that disturb.
func Faults() []Verb {
	return []Verb{
		Lose{}, Delay{}, Repeat{}, Partition{},
		Crash{}, Restart{}, PowerCut{}, SlowDisk{}, FullDisk{}, Wipe{}, Freeze{}, Sleep{}, Drift{}, StepClock{}, Clone{}, BreakHook{},
		Kill{}, Pause{},
		CrashReplica{}, FreezeReplica{}, SlowStore{}, FailStore{}, StepStoreClock{}, Restore{},
		ForceRelease{}, Revoke{}, Prioritize{},
	}
}

// Name returns a verb as stories spell it.
func Name(v Verb) string { return toKebabCase(reflect.TypeOf(v).Name()) }

// Names returns the name of each verb.
func Names(verbs []Verb) (names []string) {
	for _, v := range verbs {
		names = append(names, Name(v))
	}
	return names
}

// Subject returns the name of what a verb is about.
func Subject(v Verb) string { return reflect.ValueOf(v).Field(0).String() }

// Lasts reports whether a verb is a fault, and for how long it disturbs.
func Lasts(verb Verb) (d time.Duration, fault bool) {
	switch v := verb.(type) {
	case Authority, Scope, Node, Run, Reserve, Dump, EndRecovery, Fill, Expect, Join, ExpectOwner, WayBack, FreezeScopes, Drain, LowerOrdinal, GiveBack, ListDevice, UnlistDevice:
		return 0, false
	case Delay:
		d = v.By
	case StepStoreClock: // after a step back a dead session seems alive, for at most the longest ttl
		d = min(v.By.Abs(), time.Minute)
	case Failover:
		d = v.Lag + max(v.Kills, v.Late)
	case Repeat:
		d = v.After
	case DelayMessages:
		d = v.By
	case RepeatMessages:
		d = v.After
	case Carry:
		d = 2 * v.Each
	}
	if field := reflect.ValueOf(verb).FieldByName("For"); field.IsValid() {
		d += time.Duration(field.Int())
	}
	return d, true
}
