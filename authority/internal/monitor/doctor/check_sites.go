package doctor

import (
	"fmt"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// maxSiteSilence is how long another site may be silent, or leave a domain unfetched. It is asked every
// ten seconds at least.
const maxSiteSilence = time.Minute

// siteFacts are what the replica knows of sites and domains. They are zero without other sites.
type siteFacts struct {
	domaincache.Records
	sharedFor        map[string]time.Duration // for how long this replica has seen each partner
	generationTies   map[domain.Pattern]time.Duration
	restoreMarkerErr error
	err              error
}

func requireSites(run func(*facts) verdict) func(*facts) verdict {
	return func(f *facts) verdict {
		switch {
		case f.sites.err != nil:
			return verdict{err: f.sites.err}
		case !f.sites.State.InUse():
			return verdict{summary: "This authority has no other site.", public: true}
		}
		return run(f)
	}
}

func newDomainsVerdict(f *facts) verdict {
	return verdict{summary: fmt.Sprintf("Checked %s.", formatCount(len(f.sites.State.Rows), "domain"))}
}

// checkDomains ignores the seconds after a start, in which the other site's response is on its way,
// and the pause after a takeover, in which nobody can open the domain.
func checkDomains(f *facts) verdict {
	v, s := newDomainsVerdict(f), f.sites.State
	for _, r := range s.Rows {
		switch {
		case r.Site != s.Site:
		case !r.Serves(s.Site) && r.Exit != domain.NoExit:
			v.addFinding(Critical, "Nothing is granted in %s: %s.", r.Pattern, s.Waits(r)).withDomain(r.Pattern).
				setAdvice("Repair the link to "+strings.Join(r.Awaits(), " and ")+". If that site is down, take the domain over here.", "forgeyard sites")
		case r.Pause.For > 0:
		case r.Unseen != 0:
			v.addFinding(Warning, "%s was taken over %s ago, and its scopes stay blocked until an operator has checked them.", r.Pattern, formatDuration(f.Now.Sub(r.Last.At))).withDomain(r.Pattern).
				setAdvice("Check at the providers what the other site has left, then open the domain.", openDomainCommand(r.Pattern))
		case r.UnseenKeys:
			v.addFinding(Warning, "%s was taken over %s ago, and its idempotency keys are rejected until an operator has checked them.", r.Pattern, formatDuration(f.Now.Sub(r.Last.At))).withDomain(r.Pattern).
				setAdvice("Make sure that no request of the other site is retried here, then open the keys.", openDomainCommand(r.Pattern)+" --keys")
		}
	}
	return v
}

func checkHandovers(f *facts) verdict {
	v := newDomainsVerdict(f)
	for _, r := range f.sites.State.Rows {
		if since := f.Now.Sub(r.Last.At); r.Unfetched && r.Site != f.sites.State.Site && since > maxSiteSilence {
			v.addFinding(Critical, "%s was handed over to %s %s ago. As far as this site knows, it was not fetched, and nobody grants there.", r.Pattern, r.Site, formatDuration(since)).withDomain(r.Pattern).
				setAdvice("Repair the link to "+r.Site+". If that site is down, take the domain over here.", showDomainCommand(r.Pattern))
		}
		if since := f.Now.Sub(r.Handover.Move.At); r.Handover.To != "" && since > f.limits.LongWait {
			v.addFinding(Warning, "The handover of %s to %s began %s ago, and has not ended.", r.Pattern, r.Handover.To, formatDuration(since)).withDomain(r.Pattern).
				setAdvice("Show what it waits for. End that, or cancel the handover.", showDomainCommand(r.Pattern))
		}
	}
	return v
}

// checkPartnersHeard leaves out a site that shares no domain with this one: neither needs the other.
func checkPartnersHeard(f *facts) verdict {
	v := verdict{summary: fmt.Sprintf("This site shares domains with %d of %s.", len(f.sites.sharedFor), formatCount(len(f.sites.State.Peers), "other site")), public: true}
	for name, silent := range f.sites.sharedFor {
		text := "has never responded"
		if at, ok := f.sites.Heard[name]; ok {
			silent = f.Now.Sub(at)
			text = "last responded " + formatDuration(silent) + " ago"
		}
		if silent > maxSiteSilence {
			v.addFinding(Warning, "Site %s %s. If this site restarts now, it waits for a response in the domains of which %s is the standby.", name, text, name).
				setAdvice("Repair the link, or start that site. Before a long separation, remove the standby.", "forgeyard sites")
		}
	}
	return v
}

func checkGenerations(f *facts) verdict {
	v, s := newDomainsVerdict(f), f.sites.State
	for _, r := range s.Rows {
		if ago, tied := f.sites.generationTies[r.Pattern]; tied {
			v.addFinding(Critical, "Two sites claimed %s with the same generation %s ago. Site %s has it now.", r.Pattern, formatDuration(ago), r.Site).withDomain(r.Pattern).
				setAdvice("At the site that lost it, list what it granted meanwhile. Then correct the clocks.", "forgeyard domains overlap "+shellQuote(string(r.Pattern)))
		}
		if r.Involves(s.Site) && r.Ahead(f.Now) {
			v.addFinding(Warning, "Generation %d of %s lies more than a day ahead of the clock of the store, so the domain can be handed over or get a standby only while the other site responds and both clocks agree.", r.Generation, r.Pattern).withDomain(r.Pattern).
				setAdvice("Correct the clock that is or was wrong, here or at the other site.", showDomainCommand(r.Pattern))
		}
	}
	return v
}

func checkDomainRestoreMarker(f *facts) verdict {
	const effect = "After a restore or a failover of the database, this site grants nothing until every other site has responded."
	v := verdict{summary: "This replica keeps the domains outside the database too.", public: true}
	if err := f.sites.restoreMarkerErr; err != nil {
		v.addFinding(Warning, "Replica %s could not write its restore marker file for the domains. %s", f.peers[0].Name, effect).withCause(err).
			setAdvice("Make its directory writable, and restart the replica.", restartCommand)
	}
	return v
}

func showDomainCommand(p domain.Pattern) string { return "forgeyard domains " + shellQuote(string(p)) }
func openDomainCommand(p domain.Pattern) string {
	return "forgeyard domains open " + shellQuote(string(p)) + ` --seen "what you checked"`
}
