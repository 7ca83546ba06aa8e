package transport_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/authority/internal/sites/transport"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/text/textfile/savedtest"
)

// key is the same for the same number, as the processes of a fuzz run need it.
func key(n byte) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{n}, ed25519.SeedSize))
}

func signer(t testing.TB, keys ...byte) signed.Signer {
	t.Helper()
	var file []byte
	for _, n := range keys {
		der, err := x509.MarshalPKCS8PrivateKey(key(n))
		require.NoError(t, err)
		file = append(file, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})...)
	}
	s, err := signed.ParseSigner(file)
	require.NoError(t, err)
	return s
}

func link(t testing.TB, keys ...byte) *transport.Link {
	t.Helper()
	l, err := transport.New(transport.Config{Signer: signer(t, keys...)})
	require.NoError(t, err)
	return l
}

func newMessage(from *transport.Link) sites.Message {
	return sites.Message{
		ID:          "Q1",
		Credentials: from.Credentials(),
		From:        "east",
		To:          "west",
		Domains:     []domain.Entry{{Pattern: "acme/*", Site: "east", Generation: 7}},
	}
}

func seal(t testing.TB, from *transport.Link, l sites.Message) []byte {
	t.Helper()
	text, err := from.Seal(l)
	require.NoError(t, err)
	return text
}

// signAsEast signs any claims with a JWT library, and not with the code under test.
func signAsEast(by byte, kind string, claims map[string]any) (string, error) {
	header := map[jose.HeaderKey]any{"typ": kind, "iss": "east", "kid": signed.KeyID(key(by).Public().(ed25519.PublicKey))}
	s, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key(by)}, &jose.SignerOptions{ExtraHeaders: header})
	if err != nil {
		return "", err
	}
	return jwt.Signed(s).Claims(claims).Serialize()
}

// open is that of a site which has stored the keys of east for every name.
func open(east *transport.Link, text []byte) (sites.Message, error) {
	return east.Open(context.Background(), text, func(_ context.Context, name string) (domain.Peer, error) {
		return domain.Peer{Name: name, Credentials: east.Credentials()}, nil
	})
}

func reason(t testing.TB, err error) domain.Reason {
	t.Helper()
	var refused *domain.RefusedError
	require.ErrorAs(t, err, &refused)
	return refused.Reason
}

func TestALetterOpensHoweverItWasSaved(t *testing.T) {
	t.Parallel()
	east := link(t, 1, 2)
	text := seal(t, east, newMessage(east))
	ways := savedtest.Ways(t, string(text))
	ways["broken into lines"] = bytes.Join(slices.Collect(slices.Chunk(text, 76)), []byte("\r\n  "))
	for way, saved := range ways {
		got, err := open(east, saved)
		require.NoError(t, err, way)
		require.Equal(t, newMessage(east), got, way)
	}
}

func TestALetterIsAPlainJWS(t *testing.T) {
	t.Parallel()
	east := link(t, 1)
	text := strings.TrimSpace(string(seal(t, east, newMessage(east))))
	token, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.EdDSA})
	require.NoError(t, err)
	var claims map[string]any
	require.NoError(t, token.Claims(key(1).Public(), &claims))
	require.Equal(t, "east", claims["from"])
}

// The files were sealed with golang-jwt, as released versions do it, and are never regenerated.
// Such a version opens a new message, because it would have made the same bytes.
func TestSeal_MatchesReleasedVersions(t *testing.T) {
	t.Parallel()
	for file, east := range map[string]*transport.Link{"released-one-key.jws": link(t, 1), "released-two-keys.jws": link(t, 2, 1)} {
		released, err := os.ReadFile("testdata/" + file)
		require.NoError(t, err)
		got, err := open(east, released)
		require.NoError(t, err, file)
		require.Equal(t, newMessage(east), got, file)
		_, err = open(link(t, 1), released)
		require.NoError(t, err, "%s: key 1 alone is enough", file)
		require.Equal(t, string(released), string(seal(t, east, newMessage(east))), file)
	}
}

func TestNoChangedOrShortenedLetterOpens(t *testing.T) {
	t.Parallel()
	east := link(t, 1)
	text := bytes.TrimSpace(seal(t, east, newMessage(east)))
	for i := range text {
		changed := bytes.Clone(text)
		changed[i] ^= 1
		_, err := open(east, changed)
		require.Error(t, err, "byte %d", i)
		_, err = open(east, text[:i])
		require.Equal(t, transport.Malformed, reason(t, err), "%d bytes", i)
	}
}

func TestOneKnownKeyIsEnough(t *testing.T) {
	t.Parallel()
	rotated := link(t, 2, 1)
	text := seal(t, rotated, newMessage(rotated))
	for _, known := range []byte{1, 2} {
		_, err := open(link(t, known), text)
		require.NoError(t, err)
	}
	_, err := open(link(t, 3), text)
	require.Equal(t, domain.WrongKey, reason(t, err))
}

func TestOnlyALetterOfTheSignerOpens(t *testing.T) {
	t.Parallel()
	east := link(t, 1)
	sign := func(kind, from string, credentials domain.Credentials) []byte {
		text, err := signAsEast(1, kind, map[string]any{"from": from, "credentials": credentials})
		require.NoError(t, err)
		return []byte(text)
	}
	_, err := open(east, sign("site-letter+jws", "east", east.Credentials()))
	require.NoError(t, err)
	for name, text := range map[string][]byte{
		"a card":                 sign("site-card+jws", "east", east.Credentials()),
		"a fencing token":        sign("fence+jwt", "east", east.Credentials()),
		"in the name of another": sign("site-letter+jws", "north", east.Credentials()),
		"with a broken key":      sign("site-letter+jws", "east", domain.Credentials{Keys: []string{"AAAA"}}),
	} {
		_, err := open(east, text)
		require.Equal(t, transport.Malformed, reason(t, err), name)
	}
	_, err = signer(t, 1).Public().Verify(time.Time{}, strings.TrimSpace(string(seal(t, east, newMessage(east)))))
	require.ErrorIs(t, err, signed.ErrMalformed, "and a letter is no fencing token")
}

func TestTheMostDomainsFitIntoAQuestion(t *testing.T) {
	t.Parallel()
	east := link(t, 1, 2, 3, 4)
	name := strings.Repeat("s", 63)
	words := strings.Repeat("w", 1024)
	q := newMessage(east)
	for i := range domain.MaxDomains {
		pattern := domain.Pattern(fmt.Sprintf("%s/environment:%0200d", name, i))
		q.Domains = append(q.Domains, domain.Entry{
			Request: domain.LetGo,
			Nonce:   name,
			Pattern: pattern,
			Site:    name,
			Standby: name,
			Last:    domain.Move{By: words[:256], Why: words},
		})
	}
	require.Less(t, len(seal(t, east, q)), transport.MaxQuestion)

	q.ID = strings.Repeat("x", transport.MaxMessage)
	_, err := east.Seal(q)
	require.Equal(t, domain.TooMany, reason(t, err))
}

func FuzzOpen(f *testing.F) {
	east := link(f, 1, 2)
	for _, saved := range savedtest.Ways(f, string(seal(f, east, newMessage(east)))) {
		f.Add(saved)
	}
	f.Add([]byte("..~..~"))
	f.Fuzz(func(t *testing.T, text []byte) {
		got, err := open(east, text)
		if err != nil {
			require.Contains(t, []domain.Reason{transport.Malformed, domain.WrongKey}, reason(t, err))
			return
		}
		require.Equal(t, newMessage(east), got, "nothing else was signed")
	})
}
