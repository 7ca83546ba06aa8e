package sites

import (
	"context"
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// Unreachable is the reason for a site that had to be asked, and has not answered.
const Unreachable domain.Reason = "unreachable"

// Code is the fingerprint of the key with which a site signs, for operators to compare: 120 bits.
func Code(c domain.Credentials) string {
	if len(c.Keys) == 0 {
		return ""
	}
	sum := sha256.Sum256([]byte(c.Keys[0]))
	var groups []string
	for group := range slices.Chunk(sum[:15], 5) {
		groups = append(groups, base32.StdEncoding.EncodeToString(group))
	}
	return strings.Join(groups, "-")
}

// Introduction names another site.
type Introduction struct {
	Name, Address string
	Code          string // as that site shows it; empty: only fetch it
}

// Met is the response to an Introduction.
type Met struct {
	Stored  bool
	Code    string // of the other site
	Own     string // the name of this site
	OwnCode string
	Joined  bool // the other site belongs to the same sites already
}

// AddSite stores another site, or its new address or key. Without a code it stores nothing.
func (s *Service) AddSite(ctx context.Context, p access.Operator, in Introduction) (Met, error) {
	m, met, err := s.fetchAndVerifyCard(ctx, p, in)
	if err != nil || in.Code == "" {
		return met, err
	}
	_, err = s.changeState(ctx, func(state domain.State, f domain.Facts) (domain.Change, error) {
		if err := s.checkNoNamesake(ctx, state, m); err != nil {
			return domain.Change{}, err
		}
		return state.AddSite(f, m)
	})
	if err != nil {
		return met, err
	}
	met.Stored = true
	return met, s.recordPeerCopies(ctx, m.Card)
}

// recordPeerCopies stores whether a new site requests copies. A handover before its join needs that, because
// the site asks no question until it has joined.
func (s *Service) recordPeerCopies(ctx context.Context, card domain.Card) error {
	all, err := s.readCopies(ctx)
	if err == nil {
		_, err = s.updateCopies(ctx, all, func(all copies) bool { return all.setPeerCopies(card.Name, card.Copies) })
	}
	return err
}

// checkNoNamesake fails if a known site still answers, and another authority is to take its name.
func (s *Service) checkNoNamesake(ctx context.Context, state domain.State, m domain.Meeting) error {
	known, ok := state.Peer(m.Card.Name)
	if !ok || known.Address == m.Address {
		return nil
	}
	card, err := s.cfg.Link.Hello(ctx, known.Address)
	stillResponds := err == nil && card.Name == known.Name
	if !stillResponds {
		return nil
	}
	isOtherAuthority := card.Founder != m.Card.Founder || Code(card.Credentials) != Code(m.Card.Credentials)
	if isOtherAuthority {
		return domain.Refuse(domain.StillUp, "another authority responds as %s at %s; stop it for good first", known.Name, known.Address)
	}
	return nil
}

// JoinSite makes this authority one of the sites of another, which has added it. It is refused while
// this one has anything that a handover would wait for or carry, outside the domains that it was given.
func (s *Service) JoinSite(ctx context.Context, p access.Operator, in Introduction) (Met, error) {
	m, met, err := s.fetchAndVerifyCard(ctx, p, in)
	if err != nil || in.Code == "" {
		return met, err
	}
	r, err := s.readTrustedRecords(ctx)
	if err != nil {
		return met, err
	}
	f := s.buildFacts(r)
	peer := domain.Peer{Name: in.Name, Address: m.Address, Credentials: m.Card.Credentials}
	greeting := Message{ID: f.Nonce, Message: domain.Greeting(f, m), Credentials: s.cfg.Credentials}
	a, err := s.cfg.Link.Ask(ctx, peer, greeting)
	if err == nil && a.ID != f.Nonce {
		err = errOtherQuestion
	}
	if err != nil {
		return met, domain.Refuse(Unreachable, "%s has not responded; has it added %s? %s", in.Name, s.cfg.Name, err)
	}
	isNewJoin := false
	joined, err := s.changeState(ctx, func(state domain.State, f domain.Facts) (domain.Change, error) {
		ch, err := state.Join(f, m, a.Message)
		isNewJoin = err == nil && ch.State.Founder != state.Founder
		if isNewJoin {
			err = s.checkJoinLeavesNothing(ctx, ch.State.Index())
		}
		return ch, err
	})
	met.Stored = err == nil
	met.Joined = err == nil
	if err == nil && isNewJoin {
		err = s.checkNothingWasAddedDuringJoin(ctx, joined.Index())
	}
	return met, err
}

// fetchAndVerifyCard fetches the card of a site, and compares it with what the operator has entered.
func (s *Service) fetchAndVerifyCard(ctx context.Context, p access.Operator, in Introduction) (domain.Meeting, Met, error) {
	m := domain.Meeting{Own: s.cfg.Name, By: p.Principal()}
	err := p.MayOn(access.Admin, access.AllTenants)
	if err == nil {
		err = checkSiteName("name", in.Name)
	}
	if err == nil {
		m.Address, err = canonicalAddress(in.Address)
	}
	if err == nil {
		err = s.checkAllReplicasAttend(ctx)
	}
	if err != nil {
		return m, Met{}, err
	}
	m.Card, err = s.cfg.Link.Hello(ctx, m.Address)
	if err != nil {
		return m, Met{}, domain.Refuse(Unreachable, "no site responds at %s: %s", m.Address, err)
	}
	met := Met{Code: Code(m.Card.Credentials), Own: s.cfg.Name, OwnCode: Code(s.cfg.Credentials), Joined: m.Card.Founder != ""}
	switch {
	case m.Card.Name != in.Name:
		return m, met, domain.Refuse(domain.UnknownSite, "the site at %s is called %.64q, not %s", m.Address, m.Card.Name, in.Name)
	case in.Code != "" && !isSameCode(in.Code, met.Code):
		return m, met, domain.Refuse(domain.WrongKey,
			"the site at %s has another code; `forgeyard sites` at %s shows the right one", m.Address, in.Name)
	}
	return m, met, s.checkReachable(ctx, m)
}

// isSameCode ignores case, hyphens and spaces.
func isSameCode(entered, actual string) bool {
	plain := strings.NewReplacer("-", "", " ", "")
	return strings.EqualFold(plain.Replace(strings.TrimSpace(entered)), plain.Replace(actual))
}

func (s *Service) checkReachable(ctx context.Context, m domain.Meeting) error {
	if s.cfg.Reach == nil {
		return nil
	}
	peer := domain.Peer{Name: m.Card.Name, Address: m.Address, Credentials: m.Card.Credentials}
	if err := s.cfg.Reach(ctx, peer); err != nil {
		return domain.Refuse(Unreachable, "site %s responds at %s, but requests would not reach it: %s", m.Card.Name, m.Address, err)
	}
	return nil
}

// KnownPeer is Peer by what this replica has read last. It does not use the store.
func (s *Service) KnownPeer(_ context.Context, name string) (domain.Peer, error) {
	if m := s.cache.Map(); m != nil {
		if p, ok := m.Peer(name); ok {
			return p, nil
		}
	}
	return domain.Peer{}, domain.Refuse(domain.UnknownSite,
		"site %s does not know a site %.64q; use `forgeyard sites add` there", s.cfg.Name, name)
}

// checkAllReplicasAttend fails while a replica lives that would not notice that its site came back.
func (s *Service) checkAllReplicasAttend(ctx context.Context) error {
	if _, err := s.readTrustedRecords(ctx); err != nil {
		return err
	}
	// This mark has no renewal, so it proves nothing to other replicas.
	a, err := s.replica.Store.Attend(ctx, s.replica.Incarnation, domain.Mark{In: true})
	if err != nil {
		return fmt.Errorf("list replicas: %w", err)
	}
	if slices.ContainsFunc(a.Absent, func(age time.Duration) bool { return age.Abs() < s.cfg.Live }) {
		return domain.Refuse(domain.NotNow,
			"a replica of %s has an older program or no site.name; replace it, and try again %s after it has stopped",
			s.cfg.Name, s.cfg.Live)
	}
	return nil
}

// canonicalAddress returns an address as https://host:port. The text may lack the scheme.
func canonicalAddress(text string) (string, error) {
	const longest = 255
	full := strings.TrimSpace(text)
	if !strings.Contains(full, "://") {
		full = "https://" + full
	}
	u, err := url.Parse(full)
	if err != nil || len(full) > longest || !isHTTPSOrigin(u) {
		return "", &input.Error{
			Field:   "address",
			Value:   input.Clip(stripUserinfo(text)),
			Problem: "must be the address of the operator API, such as https://west.example:7401",
		}
	}
	return "https://" + u.Host, nil
}

// isHTTPSOrigin reports whether a URL has the scheme https, a host, and nothing else.
func isHTTPSOrigin(u *url.URL) bool {
	hasHTTPSHost := u.Scheme == "https" && u.Hostname() != ""
	hasResource := strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != ""
	return hasHTTPSHost && u.User == nil && !hasResource
}

// stripUserinfo keeps a password out of a message.
func stripUserinfo(address string) string { return address[strings.LastIndex(address, "@")+1:] }

// RemoveSite forgets a site that has no part in any domain.
func (s *Service) RemoveSite(ctx context.Context, p access.Operator, name string) error {
	if err := p.MayOn(access.Admin, access.AllTenants); err != nil {
		return err
	}
	_, err := s.changeState(ctx, func(state domain.State, f domain.Facts) (domain.Change, error) {
		return state.RemoveSite(f, name, p.Principal())
	})
	return err
}

func checkSiteName(field, name string) error {
	if err := domain.CheckName(name); err != nil {
		return input.ScopeError(field, name, err)
	}
	return nil
}
