package lease

import (
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/effect"
)

// Checklist says what the reopening of a closed scope has to name (DESIGN 5.9). Its lists are sorted.
type Checklist struct {
	// NeedOutcome has the ids of the unknown effects whose outcome decides something.
	NeedOutcome []string
	// NeedNoOutcome has the ids of the other unknown effects.
	NeedNoOutcome []string
	// IsFinal is true if no report can add an effect while the scope keeps its epoch. Only then may a
	// reopening leave out the effects of NeedNoOutcome.
	IsFinal bool
	// Unreported has the nodes whose reports are missing.
	Unreported []string
}

// NewChecklist returns the checklist of the scope r. open are its effects without an outcome. Those of a
// settled lease block nothing, and are left out. silent are the nodes that have not reported since a data loss.
func NewChecklist(r Record, unsettled []Lease, open []effect.Effect, silent []string) Checklist {
	list := Checklist{IsFinal: r.State == Blocked && !r.Forgotten, Unreported: slices.Clone(silent)}
	leases := make(map[string]Lease, len(unsettled))
	for _, l := range unsettled {
		leases[l.ID] = l
		if !l.hasFinalReport() {
			list.IsFinal = false
		}
		awaitsNode := !l.Accounted && l.Node != ""
		if awaitsNode && !r.Forgotten { // after a data loss, silent names the nodes to wait for
			list.Unreported = append(list.Unreported, l.Node)
		}
	}
	for _, e := range open {
		l, isUnsettled := leases[e.Lease]
		switch {
		case !isUnsettled:
		case needsOutcome(e, l):
			list.NeedOutcome = append(list.NeedOutcome, e.ID)
		default:
			list.NeedNoOutcome = append(list.NeedNoOutcome, e.ID)
		}
	}
	slices.Sort(list.NeedOutcome)
	slices.Sort(list.NeedNoOutcome)
	slices.Sort(list.Unreported)
	list.Unreported = slices.Compact(list.Unreported)
	return list
}

// hasFinalReport reports whether the evidence has all that was left under the epoch of l. A lease beside
// others can end after the scope was blocked, and so can that of a check or a reset.
func (l Lease) hasFinalReport() bool { return l.Accounted && l.Exclusive && l.Purpose == Work }

// needsOutcome reports whether the outcome of e, an effect of l, decides something. That of an idempotency
// key decides what a retry does. That of a killed command decides whether its ordinal is recorded.
func needsOutcome(e effect.Effect, l Lease) bool {
	decidesOrdinal := e.IsCommand() && l.Ordinal != 0
	return e.Key != "" || decidesOrdinal
}

// allowsLeavingOut reports whether a reopening with these resolutions may leave out NeedNoOutcome. A caller
// that names one of those effects works from a list, which may be older than the last report.
func (k Checklist) allowsLeavingOut(given []Resolution) bool {
	worksFromList := slices.ContainsFunc(given, func(r Resolution) bool { return slices.Contains(k.NeedNoOutcome, r.Effect) })
	return k.IsFinal && !worksFromList
}

// ListRequired returns the sorted ids of the effects that a reopening with these resolutions has to name.
func (k Checklist) ListRequired(given []Resolution) []string {
	if k.allowsLeavingOut(given) {
		return k.NeedOutcome
	}
	all := slices.Concat(k.NeedOutcome, k.NeedNoOutcome)
	slices.Sort(all)
	return all
}

// Command is the next step at the closed scope r for an operator. It opens no newer block than this one. The
// epoch rules out a later lease. If the list is not final, the ids and --without rule out a later report.
//
// The command needs no quotes: the names of scopes and nodes, and the ids of effects, have no character
// that a shell interprets. If OUTCOME is not replaced, the command fails and names the allowed values.
func (k Checklist) Command(r Record) string { return k.formatCommand(r, r.Epoch.String()) }

// ShortCommand is Command with the short epoch, in the form that every keyboard has.
func (k Checklist) ShortCommand(r Record) string {
	return k.formatCommand(r, r.Epoch.Dotted())
}

func (k Checklist) formatCommand(r Record, epoch string) string {
	line := fmt.Sprintf("forgeyard reopen %s --epoch %s", r.Scope, epoch)
	for _, id := range k.ListRequired(nil) {
		if !k.hasOneQuestion() {
			line += " --effect " + id
		}
		line += " --outcome OUTCOME"
	}
	if len(k.Unreported) > 0 {
		line += " --without " + strings.Join(k.Unreported, ",")
	}
	return line + " --seen TEXT"
}

func (k Checklist) hasOneQuestion() bool { return k.IsFinal && len(k.NeedOutcome) == 1 }

// DescribeOutcome says which of the effects open gets the OUTCOME of Command. It is empty if the command
// leaves no doubt about that.
func (k Checklist) DescribeOutcome(open []effect.Effect) string {
	if !k.hasOneQuestion() || len(k.NeedNoOutcome) == 0 {
		return ""
	}
	at := slices.IndexFunc(open, func(e effect.Effect) bool { return e.ID == k.NeedOutcome[0] })
	switch {
	case at < 0:
		return ""
	case open[at].IsCommand():
		return "In the command, OUTCOME is that of " + open[at].Name() + ". If it has succeeded, older builds are refused"
	}
	return "In the command, OUTCOME is that of " + open[at].Name() + ". It decides what a retry with its idempotency key does"
}

// resolveLeftOut gives the outcome unknown to the effects that the reopening r does not name, and need not
// name. They get no audit line of their own. l is the lease of the reconciler, who may not have seen what was
// reported after its grant.
func (f Facts) resolveLeftOut(c Case, l Lease, r ResolveRequest, by string) Change {
	list := NewChecklist(c.Scope, c.Unsettled, UnresolvedEffects(c.Evidence), nil)
	if !r.Reopen || r.NamesAllEffects || !list.allowsLeavingOut(r.Resolutions) {
		return Change{}
	}
	var ch Change
	for _, e := range c.Evidence {
		isAfterClaim := !r.isOneStep && e.ReportedAt.After(l.AcquiredAt)
		if slices.Contains(list.NeedNoOutcome, e.Effect.ID) && !isAfterClaim {
			said := Resolution{Effect: e.Effect.ID, Outcome: effect.Unknown, Seen: r.Seen}
			ch.Evidence = append(ch.Evidence, f.withResolution(e, said, by))
		}
	}
	return ch
}
