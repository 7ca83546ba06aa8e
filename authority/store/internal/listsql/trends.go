package listsql

import "github.com/forgeyard/concurrency/authority/store"

// trendTotals are cast, because in Postgres the sum of bigints is a numeric.
const trendTotals = `CAST(sum(grants) AS bigint), CAST(sum(waits) AS bigint), CAST(sum(waited_ms) AS bigint),
	CAST(sum(held_ms) AS bigint), CAST(sum(blocked_ms) AS bigint), CAST(sum(failed_resets) AS bigint), CAST(sum(failed_jobs) AS bigint)`

// TrendSums returns the query for rows of a start, a scope and the figures.
func (d Dialect) TrendSums(q store.TrendQuery) Query {
	key, group := `start, ''`, `start`
	if q.ByScope {
		key, group = `0, scope`, `scope`
	}
	where := allOf(sqlCondition(`width = ? AND start >= ?`, q.Width, q.From), d.matchesSelection(`scope`, q.Scopes))
	return d.buildQuery(`SELECT `+key+`, `+trendTotals+` FROM trend_sum`, where, ` GROUP BY `+group)
}
