package signin

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"go.uber.org/zap"
	"golang.org/x/oauth2"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/auth/jwtclaims"
)

const (
	attemptCookie   = "__Host-forgeyard-oidc"
	attemptLifetime = 10 * time.Minute
)

// OIDCConfig names an OpenID Connect provider.
type OIDCConfig struct {
	Issuer       string
	ClientID     string
	ClientSecret string
	Callback     string   // address to which the provider sends the browser back
	Scopes       []string // beside openid
	NameClaim    string
	GroupsClaim  string
	TrustEmail   bool         // an address counts as verified unless a claim denies it
	Client       *http.Client // asks the provider
}

// hashIdentitySettings identifies the settings that decide the name and the groups of a user.
func (c OIDCConfig) hashIdentitySettings() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %t", c.Issuer, c.NameClaim, c.GroupsClaim, c.TrustEmail))
	return hex.EncodeToString(sum[:hashSize])
}

// OIDC signs users in by the authorization code flow with PKCE (OpenID Connect Core 1.0, 3.1;
// RFC 7636). It is safe for concurrent use.
type OIDC struct {
	cfg            OIDCConfig
	sessions       *Sessions
	log            *zap.Logger
	cachedProvider atomic.Pointer[oidc.Provider]
}

// NewOIDC asks the provider nothing, so an authority starts while the provider is down.
// It makes s accept the sessions of this provider, so call it before s is in use.
func NewOIDC(cfg OIDCConfig, s *Sessions, log *zap.Logger) *OIDC {
	s.provider = cfg.hashIdentitySettings()
	return &OIDC{cfg: cfg, sessions: s, log: log}
}

// attempt is a sign-in that a browser has begun. It is kept in a cookie, which a replica of another
// release may read.
type attempt struct {
	State    string    `json:"State"`
	Nonce    string    `json:"Nonce"`
	Verifier string    `json:"Verifier"`
	Next     string    `json:"Next"`
	Expires  time.Time `json:"Expires"`
}

// Begin returns the address at the provider to which the browser must go. Finish returns next.
func (o *OIDC) Begin(w http.ResponseWriter, r *http.Request, next string) (string, error) {
	p, err := o.discoverProvider(r.Context())
	if err != nil {
		return "", err
	}
	a := attempt{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Next: next, Expires: o.sessions.clock.Now().Add(attemptLifetime)}
	if o.sessions.cookies.setCookie(w, attemptCookie, a, attemptLifetime) != nil {
		return o.Begin(w, r, "/") // only next can be too long
	}
	return o.oauth2Config(p).AuthCodeURL(a.State, oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier)), nil
}

// Finish takes the provider's response, and begins a session for a user who has a role.
func (o *OIDC) Finish(w http.ResponseWriter, r *http.Request) (p access.Operator, next string, err error) {
	var a attempt
	q := r.URL.Query()
	if !o.sessions.cookies.readCookie(r, attemptCookie, &a) || a.State != q.Get("state") || !o.sessions.clock.Now().Before(a.Expires) {
		return p, "", errors.New("this sign-in was not begun in this browser, or more than ten minutes ago")
	}
	o.sessions.cookies.deleteCookie(w, attemptCookie)
	if refusal := q.Get("error"); refusal != "" {
		return p, "", fmt.Errorf("the identity provider refused: %s %s", refusal, q.Get("error_description"))
	}
	user, err := o.fetchAccount(r.Context(), q.Get("code"), a)
	if err != nil {
		return p, "", err
	}
	p, err = o.startSession(w, user)
	return p, a.Next, err
}

// startSession keeps only the groups that have a role, because a cookie holds 4 kB.
func (o *OIDC) startSession(w http.ResponseWriter, user account) (access.Operator, error) {
	name, err := user.chooseName()
	if err != nil {
		return access.Operator{}, err
	}
	claimed := user.claimedGroups()
	groups := slices.DeleteFunc(o.sessions.users.GroupNames(), func(group string) bool { return !slices.Contains(claimed, group) })
	t := ticket{Name: name, Groups: groups, Provider: o.sessions.provider}
	p, ok := o.sessions.lookUpUser(t)
	if !ok {
		return access.Operator{}, user.explainNoRole(name)
	}
	if err := o.sessions.startSession(w, t, false); err != nil {
		return access.Operator{}, fmt.Errorf("the user %.300s is in %d groups with a role: %w; give the roles to fewer groups in people.groups", name, len(groups), err)
	}
	if name != user.claimedName() {
		o.log.Warn("a user is named by the claim sub", zap.String("actor", p.Principal()), zap.String("reason", user.describeUnusedAddress()))
	}
	if len(claimed) == 0 && len(o.sessions.users.GroupNames()) > 0 {
		o.log.Warn("a user has signed in without groups", zap.String("actor", p.Principal()), zap.String("reason", user.describeGroups()))
	}
	return p, nil
}

// fetchAccount exchanges the code for an ID token, and asks UserInfo for what that lacks (Core 5.4).
// If UserInfo fails, the ID token alone must give the name, and the proof of an address.
func (o *OIDC) fetchAccount(ctx context.Context, code string, a attempt) (account, error) {
	p, err := o.discoverProvider(ctx)
	if err != nil {
		return account{}, err
	}
	ctx = oidc.ClientContext(ctx, o.cfg.Client)
	granted, err := o.oauth2Config(p).Exchange(ctx, code, oauth2.VerifierOption(a.Verifier))
	if err != nil {
		return account{}, fmt.Errorf("exchange the code at the identity provider: %w", err)
	}
	raw, _ := granted.Extra("id_token").(string)
	user, err := o.verifyIDToken(ctx, p, raw, a.Nonce)
	if err == nil && user.needsUserInfo() && p.UserInfoEndpoint() != "" {
		user.userInfo, user.userInfoErr = fetchUserInfo(ctx, p, granted, user.subject)
	}
	return user, err
}

// verifyIDToken follows Core 3.1.3.7.
func (o *OIDC) verifyIDToken(ctx context.Context, p *oidc.Provider, raw, nonce string) (account, error) {
	token, err := p.Verifier(&oidc.Config{ClientID: o.cfg.ClientID, Now: o.sessions.clock.Now}).Verify(ctx, raw)
	if err != nil {
		return account{}, fmt.Errorf("verify the ID token: %w", err)
	}
	user := account{cfg: o.cfg, subject: token.Subject}
	if err := token.Claims(&user.idToken); err != nil {
		return account{}, fmt.Errorf("read the ID token: %w", err)
	}
	switch azp := user.idToken["azp"]; {
	case token.Nonce != nonce:
		return account{}, errors.New("the ID token belongs to another sign-in")
	case token.Subject == "":
		return account{}, errors.New(`the ID token has no claim "sub"; have the identity provider send it`)
	case azp != nil && azp != o.cfg.ClientID:
		return account{}, fmt.Errorf("the ID token was issued to the client %.100q (claim azp), not to %q; check dashboard.oidc.client_id", fmt.Sprint(azp), o.cfg.ClientID)
	}
	return user, nil
}

// fetchUserInfo returns claims only if they are about the subject of the ID token (Core 5.3.2).
func fetchUserInfo(ctx context.Context, p *oidc.Provider, granted *oauth2.Token, subject string) (jwtclaims.Set, error) {
	if !strings.HasPrefix(p.UserInfoEndpoint(), "https://") {
		return nil, fmt.Errorf("the UserInfo endpoint %.200q is not https", p.UserInfoEndpoint())
	}
	info, err := p.UserInfo(ctx, oauth2.StaticTokenSource(granted))
	if err != nil { // it quotes the response, which may quote the token
		return nil, fmt.Errorf("the UserInfo request failed: %.300q", strings.ReplaceAll(err.Error(), granted.AccessToken, "[access token]"))
	}
	if info.Subject != subject {
		return nil, errors.New("the UserInfo response is about another user (claim sub)")
	}
	var set jwtclaims.Set
	if err := info.Claims(&set); err != nil {
		return nil, fmt.Errorf("the UserInfo response is invalid: %w", err)
	}
	return set, nil
}

func (o *OIDC) discoverProvider(ctx context.Context) (*oidc.Provider, error) {
	if p := o.cachedProvider.Load(); p != nil {
		return p, nil
	}
	p, err := oidc.NewProvider(oidc.ClientContext(ctx, o.cfg.Client), o.cfg.Issuer)
	if err != nil {
		return nil, fmt.Errorf("ask the identity provider %s: %w", o.cfg.Issuer, err)
	}
	o.cachedProvider.Store(p)
	return p, nil
}

func (o *OIDC) oauth2Config(p *oidc.Provider) *oauth2.Config {
	return &oauth2.Config{
		ClientID:     o.cfg.ClientID,
		ClientSecret: o.cfg.ClientSecret,
		Endpoint:     p.Endpoint(),
		RedirectURL:  o.cfg.Callback,
		Scopes:       append([]string{oidc.ScopeOpenID}, o.cfg.Scopes...),
	}
}
