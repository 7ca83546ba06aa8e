package dashboard

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
)

// holderItems names each holder. Holders with the same name get their node and epoch.
func holderItems(leases []lease.Lease) (items []forecastItem) {
	holders := firstLeaseOfEachHolder(leases)
	nameOf := func(l lease.Lease) string {
		return formatShortHolder(l.Holder, l.Node) + formatSharedMark(l.IsShared())
	}
	uses := map[string]int{}
	for _, l := range holders {
		uses[nameOf(l)]++
	}
	for _, l := range holders {
		name := nameOf(l)
		if uses[name] > 1 {
			name = fmt.Sprintf("%s [%s, epoch %s]", name, cmp.Or(l.Node, "no node"), l.Epoch.Dotted())
		}
		items = append(items, forecastItem{Name: name, Origin: l.Origin})
	}
	slices.SortStableFunc(items, func(a, b forecastItem) int { return cmp.Compare(a.Name, b.Name) })
	return items
}

// firstLeaseOfEachHolder leaves out the further leases of a request for several scopes. Two leases of one
// scope always have two holders.
func firstLeaseOfEachHolder(leases []lease.Lease) (out []lease.Lease) {
	type grant struct {
		holder  lease.Holder
		origin  lease.Origin
		session string
		at      int64
	}
	first := map[grant]lease.Lease{}
	for _, l := range leases {
		key := grant{l.Holder, l.Origin, l.Session, l.AcquiredAt.UnixMicro()}
		other, isKnown := first[key]
		if !isKnown {
			first[key] = l
		}
		if !isKnown || other.Scope == l.Scope {
			out = append(out, l)
		}
	}
	return out
}
