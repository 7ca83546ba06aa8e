package guardtest

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/signed"
)

// Authority signs the tokens of writes, for a guard that asks for it.
type Authority struct {
	t     testing.TB
	clock *clocktest.Manual

	mu                sync.Mutex
	signer            signed.Signer
	known             signed.Keys // as the guard has read them
	overrideSignature *string     // what a write sends in place of its own signature
}

// NewAuthority has one key, which the guard knows.
func NewAuthority(t testing.TB) *Authority {
	a := &Authority{t: t, clock: clocktest.New(time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC))}
	a.rotateKeys(a.newKeyFile())
	return a
}

func (a *Authority) newKeyFile() []byte {
	file, err := signed.NewKeyFile()
	require.NoError(a.t, err)
	return file
}

// rotateKeys makes the first of these keys the one that signs; the guard reads them all.
func (a *Authority) rotateKeys(files ...[]byte) {
	var all []byte
	for _, f := range files {
		all = append(all, f...)
	}
	s, err := signed.ParseSigner(all)
	require.NoError(a.t, err)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.signer, a.known = s, s.Public()
}

// Check is for the guard.
func (a *Authority) Check(h http.Header, keys []guard.Key, m guard.Mark) error {
	return signed.Verifier{
		Clock: a.clock,
		Keys: func() signed.Keys {
			a.mu.Lock()
			defer a.mu.Unlock()
			return a.known
		},
	}.Check(h, keys, m)
}

// SignToken signs a token, which the client of a write sends as guard.HeaderSignature.
func (a *Authority) SignToken(keys []guard.Key, m guard.Mark) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.overrideSignature != nil {
		return *a.overrideSignature
	}
	g := signed.Grant{Authority: "eu-1", Scope: keys[0].Scope, Epoch: m.Epoch, Lease: m.Lease, Node: "node-a", Expires: a.clock.Now().Add(time.Hour)}
	for _, k := range keys {
		g.Slots = append(g.Slots, k.Slot)
	}
	text, err := a.signer.Sign(g)
	require.NoError(a.t, err)
	return text
}

// testSignedTokensRequired: a token that no authority has signed neither writes nor leaves a mark, and a key
// is changed without a refusal.
func testSignedTokensRequired(t *testing.T, b *bench) {
	a := b.Authority
	if a == nil {
		t.Skip("it believes any token")
	}
	k, m := slotKeys("big", 0), newMark(9, "B")
	former, next := a.newKeyFile(), a.newKeyFile()
	a.rotateKeys(former)
	good := a.SignToken(k, m)
	show := func(token string) string {
		a.overrideSignature = &token
		defer func() { a.overrideSignature = nil }()
		return b.tryWrite(t, k, m)
	}
	for what, token := range map[string]string{
		"none": "", "no token": "x", "a wrong signature": good[:len(good)-8] + "AAAAAAAA",
		"of a lower token": a.SignToken(k, newMark(8, "B")), "of another lease": a.SignToken(k, newMark(9, "C")), "of another slot": a.SignToken(slotKeys("big", 1), m),
		"of somebody else": NewAuthority(t).SignToken(k, m),
	} {
		require.Equal(t, "untrusted", show(token), what)
	}
	require.Equal(t, "written", b.tryWrite(t, k, newMark(7, "A")), "a refusal leaves no mark")

	a.rotateKeys(next, former)
	require.Equal(t, "written", show(good), "both keys count")
	require.Equal(t, "written", b.tryWrite(t, k, m))
	fresh := a.SignToken(k, m)
	a.rotateKeys(next)
	require.Equal(t, "untrusted", show(good), "its key was removed")
	require.Equal(t, "written", show(fresh))
	a.clock.Advance(time.Hour)
	require.Equal(t, "untrusted", show(fresh), "it has expired")
}
