package dashboard

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// homeDecisionPeriod is how far back the first page lists decisions.
const homeDecisionPeriod = 24 * time.Hour

// decisionCache keeps the decisions of the first page until the overview is read again. Users with the same
// rights share them, so open tabs add no reads of the store. It is safe for concurrent use.
type decisionCache struct {
	mu       sync.Mutex
	boardAt  time.Time
	byRights map[string]func() ([]auditRow, error)
}

// getOrLoad calls load once for each time of a board and each set of rights. Nobody may change the rows.
func (c *decisionCache) getOrLoad(boardAt time.Time, p access.Operator, load func() ([]auditRow, error)) ([]auditRow, error) {
	// Only administrators see the decisions about nodes and sites.
	rights := fmt.Sprintf("%q %q", p.Patterns(access.Read), p.Patterns(access.Admin))

	c.mu.Lock()
	if c.byRights == nil || !boardAt.Equal(c.boardAt) {
		c.boardAt = boardAt
		c.byRights = map[string]func() ([]auditRow, error){}
	}
	if c.byRights[rights] == nil {
		c.byRights[rights] = sync.OnceValues(load)
	}
	loadOnce := c.byRights[rights]
	c.mu.Unlock()

	return loadOnce()
}

// loadHomeDecisions goes on if the browser of r leaves, because other requests may wait for the result.
func (d *Dashboard) loadHomeDecisions(r *request) ([]auditRow, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), pageTimeout)
	defer cancel()
	detached := *r
	detached.Request = r.WithContext(ctx)

	decided, err := d.listDecisionsSince(&detached, r.Board.Now.Add(-homeDecisionPeriod))
	if err != nil {
		return nil, err
	}
	rows := selectHomeDecisions(decided)
	return rows, d.addAffectedJobs(&detached, rows)
}

// selectHomeDecisions returns the latest decisions, without join tokens. A check or a controller can reopen scopes
// all day, so reopenings on nodes leave half of the rows to the other decisions.
func selectHomeDecisions(decided []auditRow) []auditRow {
	decided = slices.DeleteFunc(slices.Clone(decided), auditRow.isAboutJoinToken)
	onNodes := len(filterRows(decided, auditRow.isReopeningOnNode))
	others := len(decided) - onNodes
	room := max(homeRows/2, homeRows-others)
	var rows []auditRow
	for _, row := range decided {
		if row.isReopeningOnNode() {
			if room == 0 {
				continue
			}
			room--
		}
		rows = append(rows, row)
	}
	return firstN(rows, homeRows)
}

func (row auditRow) isAboutJoinToken() bool {
	return row.Action == auditaction.JoinTokenMade || row.Action == auditaction.JoinTokenRevoked
}
