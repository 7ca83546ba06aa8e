package dashboard

import (
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/lease"
)

// textPart is a part of a text. With a Link, a page shows it as a link.
type textPart struct {
	Text   string
	Link   string
	IsCode bool
}

// BlockReason returns the stored reason of a closed scope, with links to its jobs and leases.
func (r *request) BlockReason(c *operator.Closure) []textPart {
	return markCode(linkLeases(r.Hide(c.Record.Reason), append(slices.Clone(c.Unsettled), c.Last)))
}

// markCode gives each text between two backticks a part of its own.
func markCode(parts []textPart) []textPart {
	var out []textPart
	for _, part := range parts {
		pieces := strings.Split(part.Text, "`")
		hasUnpairedBacktick := len(pieces)%2 == 0
		if part.Link != "" || hasUnpairedBacktick {
			out = append(out, part)
			continue
		}
		for i, piece := range pieces {
			out = append(out, textPart{Text: piece, IsCode: i%2 == 1})
		}
	}
	return out
}

// linkLeases makes links of what a text says about these leases: the address of a job, and "lease ID", which
// loses its id. Any other address stays text, because a job or a provider may have written it.
func linkLeases(text string, leases []lease.Lease) []textPart {
	links := map[string]textPart{}
	for _, l := range leases {
		if l.ID != "" {
			links["lease "+l.ID] = textPart{Text: "lease", Link: string(leasePageURL(l))}
		}
		address := l.Origin.Valid().Link
		if address != "" {
			links[address] = textPart{Text: address, Link: address}
		}
	}
	var parts []textPart
	for {
		match := findFirstKey(text, links)
		if match == "" {
			return append(parts, textPart{Text: text})
		}
		before, after, _ := strings.Cut(text, match)
		parts = append(parts, textPart{Text: before}, links[match])
		text = after
	}
}

// findFirstKey returns the key that comes first in text, or "". Of two that begin at the same place it
// returns the longer one, so that runs/4 is not taken for the start of runs/42.
func findFirstKey(text string, links map[string]textPart) string {
	first := ""
	firstAt := len(text)
	for key := range links {
		at := strings.Index(text, key)
		if at < 0 {
			continue
		}
		isLonger := at == firstAt && len(key) > len(first)
		if at < firstAt || isLonger {
			first = key
			firstAt = at
		}
	}
	return first
}
