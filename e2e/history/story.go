package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// event is one line of a story.
type event struct {
	at   time.Duration
	text string
}

// Story tells who held the scope of a violation, what the provider got, and when.
func (h *History) Story(v Violation) string {
	const most = 12
	about := func(scope string, epoch uint64) bool {
		isBetween := min(v.Older, v.Newer) <= epoch && epoch <= max(v.Older, v.Newer)
		return scope == v.Scope && (v.Newer == 0 || isBetween)
	}
	var events []event
	for _, g := range h.Grants() {
		if about(g.Scope, g.Epoch) {
			text := fmt.Sprintf("%s is granted epoch %d (lease %s), asked for at %s", g.Node, g.Epoch, g.Lease, formatTime(g.Called))
			events = append(events, event{g.Returned, text})
		}
	}
	for _, r := range h.Reopenings() {
		if about(r.Scope, r.Epoch) {
			events = append(events, event{r.At, fmt.Sprintf("a person reopens the scope under epoch %d", r.Epoch)})
		}
	}
	events = append(events, lastWrites(h.Writes(), about)...)
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	var out strings.Builder
	fmt.Fprintln(&out, v)
	if len(events) > most {
		fmt.Fprintf(&out, "  %d earlier events are left out\n", len(events)-most)
		events = events[len(events)-most:]
	}
	for _, e := range events {
		fmt.Fprintf(&out, "  %s  %s\n", formatTime(e.at), e.text)
	}
	return out.String()
}

// lastWrites has the three writes of each epoch whose last bytes came last.
func lastWrites(writes []Write, about func(string, uint64) bool) []event {
	byEpoch := map[uint64][]Write{}
	for _, w := range writes {
		if about(w.Scope, w.Token) {
			byEpoch[w.Token] = append(byEpoch[w.Token], w)
		}
	}
	var out []event
	for _, list := range byEpoch {
		slices.SortStableFunc(list, func(a, b Write) int { return cmp.Compare(a.LastByte, b.LastByte) })
		for _, w := range list[max(0, len(list)-3):] {
			fate := "refused"
			switch {
			case w.Cut:
				fate = "broken off"
			case w.Accepted:
				fate = "accepted"
			}
			text := fmt.Sprintf("last byte of a write with token %d, begun at %s, %s", w.Token, formatTime(w.Arrived), fate)
			out = append(out, event{w.LastByte, text})
		}
	}
	return out
}

func formatTime(at time.Duration) string { return fmt.Sprintf("%8.3fs", at.Seconds()) }
