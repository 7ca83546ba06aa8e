package doctor

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/forgeyard/concurrency/shared/lease"
)

// formatCount returns a number with its noun: "1 lease", "10,214 leases".
func formatCount(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return humanize.Comma(int64(n)) + " " + noun
}

// formatDuration returns a duration as exactly as a reader needs it: 12ms, 45s, 21m, 3h5m, 12 days.
func formatDuration(d time.Duration) string {
	switch d = d.Abs(); {
	case d < time.Second:
		return max(d.Round(time.Millisecond), time.Millisecond).String()
	case d < 2*time.Minute:
		return d.Round(time.Second).String()
	case d < 48*time.Hour:
		return strings.Replace(strings.TrimSuffix(d.Round(time.Minute).String(), "0s"), "h0m", "h", 1)
	}
	return formatCount(int(d/(24*time.Hour)), "day")
}

// formatHolders names the first holders of a scope.
func formatHolders(leases []lease.Lease) string {
	const most = 3
	var out []string
	for _, l := range leases[:min(len(leases), most)] {
		if l.Node == "" {
			out = append(out, l.Holder.String())
		} else {
			out = append(out, fmt.Sprintf("%s on %s", l.Holder, l.Node))
		}
	}
	if len(leases) > most {
		out = append(out, fmt.Sprintf("%d more", len(leases)-most))
	}
	return strings.Join(out, " and ")
}
