package scale_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkWaySince lists the ten leases of the last minutes, in a store with the history of a year.
func BenchmarkWaySince(b *testing.B) {
	const recent = 10
	sizes := tenfold(10_000)
	for _, kind := range []string{"SQLite", "Postgres"} {
		b.Run(kind, func(b *testing.B) {
			runners := map[int]runner{}
			for _, leases := range sizes {
				s := startAgedSite(b, kind, leases/leasesPerScope)
				require.NoError(b, s.Authority.Resurrect(b.Context()))
				runners[leases] = addRunner(b, s.Stack)
				runners[leases].pairsFromGo(pairScope)(recent - 1) // addRunner has had the first lease
			}
			listsRecent := func(flags ...string) work {
				return func(leases int) time.Duration {
					args := append([]string{"leases", "--ended"}, flags...)
					output, took := timeCommand(b, runners[leases].OperatorCommand(args...))
					require.Equal(b, recent, strings.Count(output, "acme/custom:"), output)
					require.NotContains(b, output, "known-")
					return took
				}
			}
			compare(b, comparison{
				name:         "`leases --ended --since` among n leases, " + kind,
				sizes:        sizes,
				work:         listsRecent("--since", "30m ago"),
				baselineName: "`--limit 10`",
				baseline:     listsRecent("--limit", "10"),
			})
		})
	}
}

// BenchmarkWayExplain explains a scope whose last success is followed by many other leases.
func BenchmarkWayExplain(b *testing.B) {
	const old, fresh = "acme/custom:old-success", "acme/custom:fresh-success"
	r := startRunner(b)
	for _, name := range []string{old, fresh} {
		timeCommand(b, r.command("run", "--scope", name, "--holder", "run:shipped", "--ordinal", "1", "--", "true"))
	}
	timeExplain := func(name string) time.Duration {
		output, took := timeCommand(b, r.OperatorCommand("explain", name))
		require.Regexp(b, `last success with an ordinal or an operation was\s+run:shipped`, output)
		return took
	}
	addLeases := r.pairsFromGo(old)
	added := 0
	compare(b, comparison{
		name:  "`explain`, n leases after the last success",
		sizes: tenfold(200),
		work: func(leases int) time.Duration {
			addLeases(leases - added)
			added = leases
			return timeExplain(old)
		},
		baselineName: "none after it",
		baseline:     func(int) time.Duration { return timeExplain(fresh) },
		rounds:       9,
	})
}
