package judge

import "time"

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
	for _, c := range j.custodies {
		if c.isLost && c.by != nil && c.by == by {
			c.isLost, restored = false, true
			c.storedAt, c.restoredAt = before, before
		}
	}
	return restored
}
