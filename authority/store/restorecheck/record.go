package restorecheck

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// Record is the restore marker of a replica: the last state of its database that it has seen.
type Record struct {
	Authority  string           `json:"authority"`
	Replica    string           `json:"replica"`
	Commits    int64            `json:"commits"` // the row of the replica has at least as many
	Generation epoch.Generation `json:"generation"`
	At         time.Time        `json:"at"`      // by the clock of the database
	Longest    time.Duration    `json:"longest"` // see store.ReplicaStatus
}

// markerComparison is what the restore marker shows about a database.
type markerComparison struct {
	older  string           // what proves that an older copy was restored
	doubt  string           // or why that is not known
	former epoch.Generation // that the restore marker names
}

// compareWithDatabase checks a database against r. live is how long a replica counts as live after its
// last commit.
func (r Record) compareWithDatabase(f Found, live time.Duration) markerComparison {
	if r.Authority != f.Authority {
		if f.wasUsed() {
			return markerComparison{doubt: "no restore marker file for this database was found"}
		}
		return markerComparison{}
	}
	c := markerComparison{former: r.Generation}
	switch {
	case r.Generation > f.Generation:
		c.older = fmt.Sprintf("generation %d was in force, the database has %d", r.Generation, f.Generation)
	case f.Commits != nil && *f.Commits < r.Commits:
		c.older = fmt.Sprintf("a replica had made %d commits, the database has %d of them", r.Commits, *f.Commits)
	case f.Commits == nil && f.DataLossAt.Before(r.At) && r.isTooRecentToPrune(f):
		c.older = "the database does not know a replica that has worked with it"
	case r.isGenerationReissued(f):
		c.older = fmt.Sprintf("generation %d was in force before, and the database has reached it again", r.Generation)
	case f.Commits == nil:
		c.doubt = "the restore marker file is too old"
	case f.Newest != nil && f.Newest.Sub(r.At) > live:
		c.doubt = fmt.Sprintf("the restore marker file is from %s, other replicas worked until %s", timetext.Format(r.At.UTC()), timetext.Format(f.Newest.UTC()))
	}
	return c
}

// isGenerationReissued reports whether the row of the replica is gone although the generation is
// the same. A data loss that deletes the row raises the generation, so it has raised that of an
// older copy.
func (r Record) isGenerationReissued(f Found) bool {
	return f.Commits == nil && f.Generation == r.Generation && r.isTooRecentToPrune(f)
}

// isTooRecentToPrune reports whether the row of the replica is too young to be deleted for its age.
func (r Record) isTooRecentToPrune(f Found) bool { return f.Now.Sub(r.At) < store.IncarnationKept }
