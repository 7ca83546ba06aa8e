package domain

import (
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// The limits of S13.
const (
	// maxGenerationLead is how far a generation may lie ahead of a clock.
	maxGenerationLead = 24 * time.Hour
	// maxClockSkew is how far the clocks of two sites may differ and still agree. So far may the clock of
	// a response put a generation ahead of the requester's clock.
	maxClockSkew = time.Hour
	// generationUnit is the time in which epoch.Raise goes on by one.
	generationUnit = 5 * time.Minute
)

// isTooFarAheadOfClock reports whether g lies more than a day ahead of a clock.
func isTooFarAheadOfClock(g epoch.Generation, now time.Time) bool {
	limit, err := epoch.Raise(0, 0, now.Add(maxGenerationLead))
	return err == nil && g > limit
}

func doClocksAgree(a, b time.Time) bool { return a.Sub(b).Abs() <= maxClockSkew }

// domainTime is the time by which the generation of the domain rises.
func (c Claim) domainTime(now time.Time) time.Time {
	return now.Add(time.Duration(c.Lead) * generationUnit)
}

// Ahead reports whether the generation lies more than a day ahead of a clock (S13).
func (c Claim) Ahead(now time.Time) bool {
	return isTooFarAheadOfClock(c.Generation, c.domainTime(now))
}

// nextGeneration returns a generation above that of the domain and the witness, and by the clock.
func (c Claim) nextGeneration(witness epoch.Generation, now time.Time) (epoch.Generation, error) {
	return epoch.Raise(c.Generation, witness, c.domainTime(now))
}

// withLeadOver returns the claim of a domain whose generation is not ahead any more. A generation
// cannot fall, so the time of the domain is moved up to it, and orders takeovers and restores again.
func (c Claim) withLeadOver(now time.Time) Claim {
	if byClock, err := epoch.Raise(0, 0, now); err == nil && c.Generation > byClock+c.Lead {
		c.Lead = c.Generation - byClock
	}
	return c
}

// checkClocks fails if the next generation of a domain would lie too far ahead of the clock of one of
// its sites. If both clocks agree, one of them was ahead earlier, and the result has a Lead (S13).
func (e *stateEdit) checkClocks(c Claim, w Wanted) (Claim, error) {
	next := c
	var err error
	if next.Generation, err = c.nextGeneration(0, e.f.Now); err != nil {
		return c, err
	}
	here, there := next.Ahead(e.f.Now), !w.Clock.IsZero() && next.Ahead(w.Clock)
	switch {
	case !here && !there:
		return c, nil
	case doClocksAgree(e.f.Now, w.Clock):
		return c.withLeadOver(e.f.Now), nil
	case here:
		return c, Refuse(ClockAhead, "generation %d of %s lies more than a day ahead of the clock of %s; try again while %s responds and both clocks agree", next.Generation, c.Pattern, e.Site, w.Site)
	}
	return c, Refuse(ClockAhead, "generation %d of %s would lie more than a day ahead of the clock of %s; correct the clock that is wrong", next.Generation, c.Pattern, w.Site)
}
