package judge

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/scope"
)

// Acknowledged is the verdict for something that was acknowledged and holds no more, although no
// operator was told that it is lost.
const Acknowledged = "acknowledged"

// durability says where an acknowledged fact has to hold: at both sites, unless it was lost.
type durability int

const (
	bothSites durability = iota
	ownSite              // a takeover has lost it, and has told the operator
	nowhere              // a restore has lost it
)

// losses are the times of the last losses of a site. A response that arrives after one may be for a
// commit from before it.
type losses struct {
	restoredAt  time.Duration
	takenOverAt map[string]time.Duration // by scope, and under allKeys
	restrictions
}

// durabilityOf returns where a fact holds that is acknowledged now, and was sent at a time.
func (l *losses) durabilityOf(subject string, sentAt time.Duration) durability {
	switch {
	case sentAt < l.restoredAt:
		return nowhere
	case sentAt < l.takenOverAt[subject]:
		return ownSite
	}
	return bothSites
}

// isBoundBy reports whether a fact that origin has acknowledged has to hold at the site of j.
func (j *Judge) isBoundBy(origin *Judge, d durability) bool {
	return d == bothSites || d == ownSite && origin == j
}

// listJudges returns the judge, and that of the other site.
func (j *Judge) listJudges() []*Judge {
	if j.partner == nil {
		return []*Judge{j}
	}
	return []*Judge{j, j.partner}
}

func (j *Judge) now() time.Duration { return j.notes.Agenda.Now() }

// SuspendLost follows a data loss. What was acknowledged since the copy holds again when a replica that knows
// it has merged, or when its node has reported it. Keys, and what no replica has kept, are left out. With two
// sites a fact then binds only its own, because older ones may have arrived since the copy.
func (j *Judge) SuspendLost(copiedAt time.Duration) {
	j.suspendFacts(copiedAt)
	j.forgetCopiedBlocks()
	j.forgetAllHooks()
	if j.partner != nil {
		copiedAt = 0
	}
	for _, site := range j.listJudges() {
		site.restoredAt = j.now()
		site.hasLostHistory = true
		for s := range site.scopes {
			site.weakenFacts(s, copiedAt, nowhere)
		}
		for _, g := range site.grants {
			g.reportedAt = 0
			if g.accountedAt >= copiedAt {
				g.accountedAt = 0
			}
		}
		site.weakenExecutions(copiedAt, nowhere)
	}
}

// LoseInTakeover notes that this site has taken a scope over, and has told its operator that it lacks
// what the other site has acknowledged since a time.
func (j *Judge) LoseInTakeover(s scope.Scope, since time.Duration) {
	j.partner.takenOverAt[s.String()] = j.now()
	j.partner.weakenFacts(s, since, ownSite)
	j.noteCopiedBlocks(s, since)
}

// LoseKeysInTakeover is LoseInTakeover for the idempotency keys.
func (j *Judge) LoseKeysInTakeover(since time.Duration) {
	j.partner.takenOverAt[allKeys] = j.now()
	j.partner.weakenExecutions(since, ownSite)
}

// weakenFacts limits where the facts of a scope hold that were acknowledged since a time.
func (j *Judge) weakenFacts(s scope.Scope, since time.Duration, to durability) {
	of := j.ledgerOf(s)
	of.weakenLowerings(since, to)
	for _, g := range of.all {
		if !g.ended || g.endedAt >= since {
			g.result = max(g.result, to)
		}
	}
	for _, c := range of.closures {
		if c.at >= since {
			c.holds = max(c.holds, to)
		}
	}
}

// DropExpired drops the freezes and keys whose time has passed by the clock of either site. For a freeze, it
// must have passed by the true clock too. Call it before a clock is set back.
func (j *Judge) DropExpired() {
	for _, at := range j.listJudges() {
		now := at.Clock()
		for _, site := range j.listJudges() {
			for _, c := range site.closures {
				c.ended = c.ended || j.mayHaveExpired(c, now)
			}
			site.executions = slices.DeleteFunc(site.executions, func(e execution) bool { return !now.Before(e.keptUntil) })
		}
	}
}

// Custodian is a replica with its disk. It outlives its processes, unless the disk is lost. A replica of an
// older release has no Custodian.
type Custodian struct{ _ byte } // so that two have different addresses

// custody says who keeps a fact outside the database. A data loss suspends the fact, and it holds again at its
// own site once that custodian has merged.
type custody struct {
	by           *Custodian // nil: nobody
	acknowledged bool
	storedAt     time.Duration
	isLost       bool
	restoredAt   time.Duration // zero: it was never lost
}

// holdsFor reports whether the fact binds a transaction that began at a time.
func (c *custody) holdsFor(began time.Duration) bool {
	isInForce := c.acknowledged && !c.isLost
	return isInForce && max(c.storedAt, c.restoredAt) < began
}

// Receipt has the facts of a transaction whose replica has yet to get the response.
type Receipt []*custody

// Acknowledge notes that the replica has received the response, and keeps the facts from now on.
func (r Receipt) Acknowledge(by *Custodian) {
	for _, c := range r {
		c.by, c.acknowledged = by, true
	}
}

func (j *Judge) newCustody() *custody {
	c := &custody{storedAt: j.now()}
	j.custodies = append(j.custodies, c)
	return c
}

// newDecision returns the custody of a decision that was requested at sentAt, and that a replica acknowledges now.
func (j *Judge) newDecision(by *Custodian, sentAt time.Duration) *custody {
	c := j.newCustody()
	c.by, c.acknowledged = by, true
	c.isLost = sentAt < j.restoredAt
	return c
}

// suspendFacts marks the facts as lost that this site has stored since the copy of its database.
func (j *Judge) suspendFacts(copiedAt time.Duration) {
	for _, c := range j.custodies {
		c.isLost = c.isLost || c.storedAt >= copiedAt
	}
}

// NoteMerge notes that a custodian has merged what it knows before a time, and since the last data loss. It
// reports whether a fact holds again.
func (j *Judge) NoteMerge(by *Custodian, before time.Duration) (restored bool) {
	j.awaitKeptNodes(by)
	for _, c := range j.custodies {
		if c.isLost && c.by != nil && c.by == by {
			c.isLost, restored = false, true
			c.storedAt, c.restoredAt = before, before
		}
	}
	return restored
}
