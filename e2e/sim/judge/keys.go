package judge

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/idempotency"
)

// allKeys stands for the idempotency keys where losses names a scope.
const allKeys = "keys"

// execution says that a job was told to execute the request of an idempotency key.
type execution struct {
	key, job  string
	at        time.Duration
	keptUntil time.Time
	holds     durability
}

// CheckExecution judges a job that was told to execute a request: it is the first one. No simulated
// operator allows a second execution.
func (j *Judge) CheckExecution(job string, r idempotency.Record, sentAt time.Duration) {
	j.notes.Count(story.KeyExecuted)
	j.DropExpired()
	next := execution{r.Name.Key, job, j.now(), r.BegunAt.Add(idempotency.DefaultRetention), j.durabilityOf(allKeys, sentAt)}
	for _, origin := range j.listJudges() {
		for _, e := range origin.executions {
			if e.key == next.key && j.isBoundBy(origin, e.holds) && origin.isBoundBy(j, next.holds) {
				j.Break(Acknowledged, "%s executes the key %s%s, which %s has executed%s",
					job, e.key, j.siteSuffix(), e.job, origin.siteSuffix())
			}
		}
	}
	j.executions = append(j.executions, next)
}

func (j *Judge) weakenExecutions(since time.Duration, to durability) {
	for i := range j.executions {
		if e := &j.executions[i]; e.at >= since {
			e.holds = max(e.holds, to)
		}
	}
}
