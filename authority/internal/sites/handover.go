package sites

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// InTheWay is the reason of a handover that has obstacles.
const InTheWay domain.Reason = "in-the-way"

// DomainRequest is an operator's request about a domain and another site. A retry changes nothing.
type DomainRequest struct {
	Pattern, Site, Reason string
	// Offline: the other site is not asked first, because messages travel as files.
	Offline bool
}

// HandoverRequest asks to move a domain to another site.
type HandoverRequest struct {
	DomainRequest
	IgnorePolicies   bool // the other site may have other policies for the domain
	DropReservations bool
	Timeout          time.Duration // after which it cancels itself; 0: none
}

// parsePattern reads a domain as an operator has typed it.
func parsePattern(text string) (domain.Pattern, error) {
	pattern, err := domain.ParsePattern(strings.TrimSpace(text))
	return pattern, input.ScopeError("domain", text, err)
}

// parseAdminPattern parses a pattern, and checks that the operator has the role Admin on all of it.
func parseAdminPattern(p access.Operator, text string) (domain.Pattern, error) {
	if err := p.May(access.Admin); err != nil {
		return "", err
	}
	pattern, err := parsePattern(text)
	if err != nil {
		return "", err
	}
	return pattern, p.MayOn(access.Admin, string(pattern))
}

func checkReason(field string, text *string) error {
	*text = strings.TrimSpace(*text)
	return input.CheckText(field, *text, input.MaxReason)
}

// checkDomainRequest validates a request, and reads the clock of the other site. A generation cannot fall, so
// the rules reject one that would lie far ahead of either clock (S13).
func (s *Service) checkDomainRequest(ctx context.Context, p access.Operator, w DomainRequest) (domain.Wanted, error) {
	pattern, err := parseAdminPattern(p, w.Pattern)
	err = cmp.Or(err, checkSiteName("site", w.Site), checkReason("reason", &w.Reason))
	if err != nil {
		return domain.Wanted{}, err
	}
	out := domain.Wanted{Pattern: pattern, Site: w.Site, By: p.Principal(), Why: w.Reason}
	r, err := s.readTrustedRecords(ctx)
	if err != nil {
		return out, err
	}
	peer, known := r.State.Peer(w.Site)
	if !known || w.Offline {
		return out, nil
	}
	isOwner := r.State.Covering(pattern).Site == r.State.Site
	if isOwner {
		out.Clock, err = s.fetchPeerClock(ctx, peer)
	}
	return out, err
}

func (s *Service) fetchPeerClock(ctx context.Context, peer domain.Peer) (time.Time, error) {
	card, err := s.cfg.Link.Hello(ctx, peer.Address)
	if err == nil && card.Name != peer.Name {
		err = fmt.Errorf("%.64q responds at its address", card.Name)
	}
	if err != nil {
		return time.Time{}, domain.Refuse(Unreachable,
			"site %s does not respond; if messages travel as files, add --offline: %s", peer.Name, err)
	}
	return card.Now, nil
}

// Handover begins to move a domain, and returns its state. The replicas continue by themselves.
func (s *Service) Handover(ctx context.Context, p access.Operator, w HandoverRequest) (Domain, error) {
	want, err := s.checkDomainRequest(ctx, p, w.DomainRequest)
	if err != nil {
		return Domain{}, err
	}
	if w.Timeout < 0 {
		return Domain{}, &input.Error{Field: "timeout", Value: timetext.Short(w.Timeout), Problem: "must not be negative"}
	}
	want.IgnorePolicies = w.IgnorePolicies || w.Offline
	want.Timeout = w.Timeout
	note := ""
	state, unchanged, err := s.decideAsOperator(ctx, want.Pattern, repeatedHandover, func(state domain.State, f domain.Facts) (domain.Change, error) {
		r, _ := state.Row(want.Pattern)
		isHandedOver := r.Site == want.Site && r.Standby == state.Site && r.Last.Action == domain.HandedOver
		if isHandedOver { // the request is a retry
			return domain.Change{State: state}, nil
		}
		ch, err := state.BeginHandover(f, want)
		if err == nil && r.Handover.To == "" {
			note, err = s.checkHandoverMayBegin(ctx, state.Index(), f, want, w.DropReservations)
		}
		return ch, err
	})
	row, _ := state.Row(want.Pattern)
	if err == nil && w.DropReservations && row.Handover.To != "" {
		err = s.dropReservations(ctx, state.Index(), want)
		unchanged = "" // it may have ended reservations
	}
	if err != nil {
		return Domain{}, err
	}
	d, err := s.loadCoveringDomain(ctx, p, want.Pattern)
	d.State += note
	d.Unchanged = unchanged
	return d, err
}

// checkHandoverMayBegin refuses a handover that would keep requests waiting until an operator acts.
// The note says what it could not check.
func (s *Service) checkHandoverMayBegin(
	ctx context.Context, m *domain.Map, f domain.Facts, w domain.Wanted, dropReservations bool,
) (note string, err error) {
	keys, size, err := s.findersForTarget(ctx, w.Site, false)
	if err != nil {
		return "", err
	}
	finders := []obstacleFinder{s.recoveryObstacles, s.closedScopeObstacles, keys, size}
	if !dropReservations {
		finders = append(finders, s.reservationObstacles)
	}
	found, err := collectObstacles(ctx, m, w.Pattern, finders...)
	if err != nil {
		return "", err
	}
	if !w.IgnorePolicies {
		theirs, err := s.requestReport(ctx, m.State, f, w.Site, Survey{Patterns: []string{string(w.Pattern)}})
		switch {
		case err == nil:
			found = append(s.policyObstacles(m, w.Pattern, w.Site, theirs), found...)
		case s.isUpButNotJoined(ctx, m.State, w.Site):
			note = fmt.Sprintf("; the policies could not be compared, because %s has not joined yet", w.Site)
		default:
			return "", domain.Refuse(Unreachable,
				"the policies of site %s could not be compared; try again, or add --ignore-policies: %s", w.Site, err)
		}
	}
	if len(found) == 0 {
		return note, nil
	}
	return "", domain.Refuse(InTheWay, "%s cannot be handed over yet: %s", w.Pattern, describeObstacles(found))
}

// isUpButNotJoined reports whether a site is up and has not joined yet. It answers no question until then.
func (s *Service) isUpButNotJoined(ctx context.Context, state domain.State, site string) bool {
	peer, _ := state.Peer(site)
	card, err := s.cfg.Link.Hello(ctx, peer.Address)
	return err == nil && card.Name == site && card.Founder != state.Founder
}

// CancelHandover lets the owner grant again, unless the domain has moved already.
func (s *Service) CancelHandover(ctx context.Context, p access.Operator, text string) (Domain, error) {
	pattern, err := parseAdminPattern(p, text)
	if err != nil {
		return Domain{}, err
	}
	return s.changeAndDescribeDomain(ctx, p, pattern, repeatedCancel, func(state domain.State, f domain.Facts) (domain.Change, error) {
		return state.CancelHandover(f, pattern, p.Principal())
	})
}

// NameStandby gives a domain a standby, and makes the domain if it is none yet. Unless the request is
// offline, it tells that site before it returns: only a standby that knows can take the domain over.
func (s *Service) NameStandby(ctx context.Context, p access.Operator, w DomainRequest) (Domain, error) {
	want, err := s.checkDomainRequest(ctx, p, w)
	if err != nil {
		return Domain{}, err
	}
	state, unchanged, err := s.decideAsOperator(ctx, want.Pattern, repeatedStandby, func(state domain.State, f domain.Facts) (domain.Change, error) {
		return state.NameStandby(f, want)
	})
	if err != nil {
		return Domain{}, err
	}
	if peer, known := state.Peer(want.Site); known && !w.Offline {
		if _, err := s.syncWithPeer(ctx, peer); err != nil {
			s.log.Warn("the new standby was not told yet; the next poll tries again", zap.String("site", want.Site), zap.Error(err))
		}
	}
	d, err := s.loadCoveringDomain(ctx, p, want.Pattern)
	d.Unchanged = unchanged
	return d, err
}

// DismissStandby begins to remove the standby of a domain. That site stays the standby until it has
// answered.
func (s *Service) DismissStandby(ctx context.Context, p access.Operator, text, reason string) (Domain, error) {
	pattern, err := parseAdminPattern(p, text)
	err = cmp.Or(err, checkReason("reason", &reason))
	if err != nil {
		return Domain{}, err
	}
	return s.changeAndDescribeDomain(ctx, p, pattern, repeatedDismissal, func(state domain.State, f domain.Facts) (domain.Change, error) {
		return state.Dismiss(f, pattern, p.Principal(), reason)
	})
}

// changeAndDescribeDomain runs a rule for an operator, and returns the domain that covers the
// pattern afterwards.
func (s *Service) changeAndDescribeDomain(ctx context.Context, p access.Operator, pattern domain.Pattern, words repeatedDecision, r rule) (Domain, error) {
	_, unchanged, err := s.decideAsOperator(ctx, pattern, words, r)
	if err != nil {
		return Domain{}, err
	}
	d, err := s.loadCoveringDomain(ctx, p, pattern)
	d.Unchanged = unchanged
	return d, err
}

// Preview is what a decision about a domain does, found by running its rules on a copy of the state.
// The other site is not asked, so its clock and its policies can still reject the decision.
type Preview struct {
	Rejection string
	Domains   []Domain // afterwards
}

// patternRule is a rule for the pattern that an operator has typed.
type patternRule func(domain.State, domain.Facts, domain.Pattern) (domain.Change, error)

// previewRule runs a rule without storing its result, and describes the domain that covers the pattern
// afterwards. If inner is set, it also describes the domains inside the pattern.
func (s *Service) previewRule(ctx context.Context, p access.Operator, text string, inner bool, decide patternRule) (out Preview, _ error) {
	pattern, err := parseAdminPattern(p, text)
	if err != nil {
		return out, err
	}
	r, err := s.readTrustedRecords(ctx)
	var ch domain.Change
	if err == nil {
		ch, err = decide(r.State, s.buildFacts(r), pattern)
	}
	if refused, ok := errors.AsType[*domain.RefusedError](err); ok {
		return Preview{Rejection: refused.Detail}, nil
	}
	if errors.Is(err, domaincache.ErrWaits) {
		return Preview{Rejection: err.Error()}, nil
	}
	if err != nil {
		return out, err
	}
	r.State = ch.State
	covering := r.State.Covering(pattern).Pattern
	for _, row := range r.State.Rows {
		isInside := inner && pattern.Contains(row.Pattern)
		if row.Pattern == covering || isInside {
			out.Domains = append(out.Domains, s.describeDomain(r, row))
		}
	}
	return out, nil
}

// handoverSteps is how often a handover continues: it names the standby, seals the domain, and moves it.
const handoverSteps = 3

// PreviewHandover is the dry run of Handover, up to the time when no lease is left. It stops before
// that if another standby has to be dismissed first, because that needs its response.
func (s *Service) PreviewHandover(ctx context.Context, p access.Operator, w HandoverRequest) (Preview, error) {
	decide := func(state domain.State, f domain.Facts, pattern domain.Pattern) (domain.Change, error) {
		want := domain.Wanted{Pattern: pattern, Site: w.Site, By: p.Principal(), IgnorePolicies: true}
		ch, err := state.BeginHandover(f, want)
		row, _ := state.Row(pattern)
		if err == nil && row.Handover.To == "" {
			_, err = s.checkHandoverMayBegin(ctx, state.Index(), f, want, w.DropReservations)
		}
		for i := 0; i < handoverSteps && err == nil; i++ {
			ch, err = ch.State.ContinueHandover(f, pattern, true)
		}
		return ch, err
	}
	return s.previewRule(ctx, p, w.Pattern, false, decide)
}

// PreviewCancelHandover is the dry run of CancelHandover.
func (s *Service) PreviewCancelHandover(ctx context.Context, p access.Operator, text string) (Preview, error) {
	decide := func(state domain.State, f domain.Facts, pattern domain.Pattern) (domain.Change, error) {
		return state.CancelHandover(f, pattern, p.Principal())
	}
	return s.previewRule(ctx, p, text, false, decide)
}

// PreviewNameStandby is the dry run of NameStandby.
func (s *Service) PreviewNameStandby(ctx context.Context, p access.Operator, w DomainRequest) (Preview, error) {
	decide := func(state domain.State, f domain.Facts, pattern domain.Pattern) (domain.Change, error) {
		return state.NameStandby(f, domain.Wanted{Pattern: pattern, Site: w.Site, By: p.Principal()})
	}
	return s.previewRule(ctx, p, w.Pattern, false, decide)
}

// PreviewDismissStandby is the dry run of DismissStandby.
func (s *Service) PreviewDismissStandby(ctx context.Context, p access.Operator, text string) (Preview, error) {
	decide := func(state domain.State, f domain.Facts, pattern domain.Pattern) (domain.Change, error) {
		return state.Dismiss(f, pattern, p.Principal(), "")
	}
	return s.previewRule(ctx, p, text, false, decide)
}

// PreviewOpen is the dry run of Open.
func (s *Service) PreviewOpen(ctx context.Context, p access.Operator, o Opening) (Preview, error) {
	decide := func(state domain.State, f domain.Facts, pattern domain.Pattern) (domain.Change, error) {
		return state.Open(f, domain.Opening{Pattern: pattern, Scopes: o.Scopes, Keys: o.Keys, By: p.Principal()})
	}
	return s.previewRule(ctx, p, o.Pattern, true, decide)
}
