package signin

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
)

// Lifetime is how long a session lasts at most.
const Lifetime = 12 * time.Hour

// The prefix makes browsers refuse a cookie of this name from any other host (RFC 6265bis, 4.1.3.2).
const sessionCookie = "__Host-forgeyard"

// ErrUnknownToken is returned for a token that the configuration does not have.
var ErrUnknownToken = errors.New("this token is not known here")

// Directory finds the rights of a user. *access.Users implements it.
type Directory interface {
	ByHash(hash [32]byte) (access.Operator, bool)
	ByIdentity(name string, groups []string) (access.Operator, bool)
	GroupNames() []string
}

// Sessions begins, reads and ends sessions. It is safe for concurrent use.
type Sessions struct {
	users    Directory
	clock    clock.Clock
	cookies  cookieSealer
	signOuts *signOuts
	provider string // fingerprint of the OIDCConfig; empty without one
}

// New returns Sessions whose cookies are sealed with a key that is derived from secret.
func New(users Directory, stored store.SignOuts, secret []byte, c clock.Clock) (*Sessions, error) {
	j, err := newCookieSealer(secret)
	ended := &signOuts{store: stored, clock: c, known: map[string]knownSession{}}
	return &Sessions{users: users, clock: c, cookies: j, signOuts: ended}, err
}

// Session is a user who has signed in.
type Session struct {
	User access.Operator
	// Secret goes into every form. Another site cannot know it.
	Secret string
}

// Sent reports whether a form with this secret came from a page of the session.
func (s Session) Sent(secret string) bool {
	return s.Secret != "" && subtle.ConstantTimeCompare([]byte(secret), []byte(s.Secret)) == 1
}

// Of returns the session of a request, with the rights that its user has now. It reads the store.
func (s *Sessions) Of(r *http.Request) (Session, bool) { return s.readSession(r, 0) }

// StreamRecheck is how long an open stream can outlast a sign-out on another replica.
const StreamRecheck = 3 * time.Second

// OfStream is Of for a request that stays open, and asks again and again. It spares the store.
func (s *Sessions) OfStream(r *http.Request) (Session, bool) { return s.readSession(r, StreamRecheck) }

func (s *Sessions) readSession(r *http.Request, maxAge time.Duration) (Session, bool) {
	var t ticket
	if !s.cookies.readCookie(r, sessionCookie, &t) || !s.clock.Now().Before(t.Expires) {
		return Session{}, false
	}
	p, ok := s.lookUpUser(t)
	if !ok || !s.signOuts.isOpen(r.Context(), t, maxAge) {
		return Session{}, false
	}
	return Session{User: p, Secret: t.Secret}, true
}

func (s *Sessions) lookUpUser(t ticket) (access.Operator, bool) {
	if len(t.Token) == len([32]byte{}) {
		return s.users.ByHash([32]byte(t.Token))
	}
	// A ticket without a provider, or one from other settings, may have a name that is not the user's own.
	if t.Provider == "" || t.Provider != s.provider {
		return access.Operator{}, false
	}
	return s.users.ByIdentity(t.Name, t.resolveGroups(s.users))
}

// BeginWithToken begins a session. With keep it outlives the browser's window.
func (s *Sessions) BeginWithToken(w http.ResponseWriter, token string, keep bool) (access.Operator, error) {
	hash := access.Hash(strings.TrimSpace(strings.TrimPrefix(token, "\uFEFF")))
	p, ok := s.users.ByHash(hash)
	if !ok {
		return p, ErrUnknownToken
	}
	return p, s.startSession(w, ticket{Token: hash[:]}, keep)
}

func (s *Sessions) startSession(w http.ResponseWriter, t ticket, keep bool) error {
	t.Secret, t.Expires = rand.Text(), s.clock.Now().Add(Lifetime)
	t.compactGroups()
	var kept time.Duration
	if keep {
		kept = Lifetime
	}
	s.signOuts.remember(t, false) // so that a sign-in works while the store fails
	return s.cookies.setCookie(w, sessionCookie, t, kept)
}

// End signs the session of a request out. After an error, the browser has forgotten its cookie and this
// process refuses a copy, but other replicas may accept one.
func (s *Sessions) End(w http.ResponseWriter, r *http.Request) error {
	s.cookies.deleteCookie(w, sessionCookie)
	var t ticket
	if !s.cookies.readCookie(r, sessionCookie, &t) {
		return nil
	}
	return s.signOuts.add(r.Context(), t)
}

// EndRemoved signs out the sessions whose user a reload has removed, so that they stay ended if the user is
// put back. It ends only sessions that this replica has accepted: another may have read a new user first.
func (s *Sessions) EndRemoved(ctx context.Context) (err error) {
	for _, t := range s.signOuts.listOpen() {
		if _, exists := s.lookUpUser(t); exists {
			continue
		}
		s.signOuts.remember(t, true)
		if err == nil { // a store that fails would delay the reload for each session
			err = s.signOuts.add(ctx, t)
		}
	}
	return err
}
