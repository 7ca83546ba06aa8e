package signin

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/forgeyard/concurrency/authority/internal/access"
)

const (
	attemptCookie   = "__Host-forgeyard-oidc"
	attemptLifetime = 10 * time.Minute
	unknownUserName = "\x00" // a name without roles of its own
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
	Client       *http.Client // asks the provider
}

// OIDC signs users in by the authorization code flow with PKCE (OpenID Connect Core 1.0, 3.1;
// RFC 7636). It is safe for concurrent use.
type OIDC struct {
	cfg            OIDCConfig
	sessions       *Sessions
	cachedProvider atomic.Pointer[oidc.Provider]
}

// NewOIDC asks the provider nothing, so an authority starts while the provider is down.
func NewOIDC(cfg OIDCConfig, s *Sessions) *OIDC { return &OIDC{cfg: cfg, sessions: s} }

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
	o.sessions.cookies.setCookie(w, attemptCookie, a, attemptLifetime)
	return o.oauth2Config(p).AuthCodeURL(a.State, oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier)), nil
}

// Finish takes the provider's response, and begins a session for a user who has a role.
func (o *OIDC) Finish(w http.ResponseWriter, r *http.Request) (p access.Person, next string, err error) {
	var a attempt
	q := r.URL.Query()
	if !o.sessions.cookies.readCookie(r, attemptCookie, &a) || a.State != q.Get("state") || !o.sessions.clock.Now().Before(a.Expires) {
		return p, "", errors.New("this sign-in was not begun in this browser, or more than ten minutes ago")
	}
	o.sessions.cookies.deleteCookie(w, attemptCookie)
	if refusal := q.Get("error"); refusal != "" {
		return p, "", fmt.Errorf("the identity provider refused: %s %s", refusal, q.Get("error_description"))
	}
	claims, err := o.exchangeCodeForClaims(r.Context(), q.Get("code"), a)
	if err != nil {
		return p, "", err
	}
	t, err := o.ticketFromClaims(claims)
	if err != nil {
		return p, "", err
	}
	p, ok := o.sessions.lookUpUser(t)
	if !ok {
		return p, "", fmt.Errorf("%s has no role here, and is in no group that has one", t.Name)
	}
	o.sessions.startSession(w, t, false)
	return p, a.Next, nil
}

// exchangeCodeForClaims exchanges the code for an ID token, and verifies that.
func (o *OIDC) exchangeCodeForClaims(ctx context.Context, code string, a attempt) (map[string]any, error) {
	p, err := o.discoverProvider(ctx)
	if err != nil {
		return nil, err
	}
	ctx = oidc.ClientContext(ctx, o.cfg.Client)
	granted, err := o.oauth2Config(p).Exchange(ctx, code, oauth2.VerifierOption(a.Verifier))
	if err != nil {
		return nil, fmt.Errorf("exchange the code at the identity provider: %w", err)
	}
	raw, _ := granted.Extra("id_token").(string)
	token, err := p.Verifier(&oidc.Config{ClientID: o.cfg.ClientID, Now: o.sessions.clock.Now}).Verify(ctx, raw)
	if err != nil {
		return nil, fmt.Errorf("verify the ID token: %w", err)
	}
	if token.Nonce != a.Nonce {
		return nil, errors.New("the ID token belongs to another sign-in")
	}
	var claims map[string]any
	return claims, token.Claims(&claims)
}

// ticketFromClaims keeps only the groups that have a role, because a cookie holds 4 kB.
func (o *OIDC) ticketFromClaims(claims map[string]any) (ticket, error) {
	name, _ := claims[o.cfg.NameClaim].(string)
	if name == "" {
		return ticket{}, fmt.Errorf("the ID token has no claim %q; check dashboard.oidc.name_claim and scopes", o.cfg.NameClaim)
	}
	if verified, said := claims["email_verified"]; o.cfg.NameClaim == "email" && said && verified != true && verified != "true" {
		return ticket{}, fmt.Errorf("the identity provider has not verified the address %s", name)
	}
	groups := slices.DeleteFunc(claimToStrings(claims[o.cfg.GroupsClaim]), func(group string) bool {
		_, known := o.sessions.users.ByIdentity(unknownUserName, []string{group})
		return !known
	})
	return ticket{Name: name, Groups: groups}, nil
}

// claimToStrings reads a claim that is one text or a list of them.
func claimToStrings(claim any) (out []string) {
	list, ok := claim.([]any)
	if !ok {
		list = []any{claim}
	}
	for _, v := range list {
		if text, ok := v.(string); ok {
			out = append(out, text)
		}
	}
	return out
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
		ClientID: o.cfg.ClientID, ClientSecret: o.cfg.ClientSecret, Endpoint: p.Endpoint(), RedirectURL: o.cfg.Callback,
		Scopes: append([]string{oidc.ScopeOpenID}, o.cfg.Scopes...),
	}
}
