package transport

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/text/textfile"
)

// Malformed is the reason for a text that is not a sealed text of the expected type.
const Malformed domain.Reason = "malformed"

// The types of sealed texts.
const (
	messageType = "site-letter+jws"
	passType    = "site-pass+jws" // says only who sends a request
	cardType    = "site-card+jws"
)

// algorithm is the name of Ed25519 in a JWS header. No other is accepted.
const algorithm = "EdDSA"

const maxHeader = 1 << 10 // bytes of an encoded header

func segmentEncoding() *base64.Encoding { return base64.RawURLEncoding.Strict() }

// header names the sender, so that its keys are found without reading the payload.
type header struct {
	Algorithm string `json:"alg"`
	Type      string `json:"typ"`
	Key       string `json:"kid"`
	Site      string `json:"iss"`
}

// envelope is a sealed text in its parts. Nothing of it is verified yet.
type envelope struct {
	site    string
	payload string // encoded
	seals   []jwsSignature
}

type jwsSignature struct {
	header    string // encoded
	key       string
	signature []byte
}

// Seal signs a message. The result is one line of ASCII.
func (l *Link) Seal(message sites.Message) ([]byte, error) {
	text, err := l.signJWS(messageType, message.From, message)
	if len(text) > MaxMessage {
		return nil, domain.Refuse(domain.TooMany, "the message has %d bytes, and the limit is %d", len(text), MaxMessage)
	}
	return text, err
}

func (l *Link) signJWS(kind, site string, content any) ([]byte, error) {
	if len(l.keys) == 0 {
		return nil, domain.Refuse(domain.NoSites, "this authority is no site; set site.name and site.key_file in its configuration")
	}
	plain, err := json.Marshal(content)
	if err != nil {
		return nil, fmt.Errorf("seal: %w", err)
	}
	payload := segmentEncoding().EncodeToString(plain)
	var parts []string
	for i, key := range l.keys {
		h, err := json.Marshal(header{algorithm, kind, signed.KeyID(key.Public().(ed25519.PublicKey)), site})
		if err != nil {
			return nil, fmt.Errorf("seal: %w", err)
		}
		head := segmentEncoding().EncodeToString(h)
		signature, err := key.Sign(rand.Reader, []byte(head+"."+payload), crypto.Hash(0))
		if err != nil {
			return nil, fmt.Errorf("seal: %w", err)
		}
		shown := ""
		if i == 0 { // every key signs the payload, but only the first part carries it
			shown = payload
		}
		parts = append(parts, head+"."+shown+"."+segmentEncoding().EncodeToString(signature))
	}
	return []byte(strings.Join(parts, "~") + "\n"), nil
}

// Open returns a message that a known key of its sender has signed. It also accepts a text that an editor
// or a shell has re-encoded or wrapped. It fails with the error of peer, or with a
// *domain.RefusedError for Malformed or domain.WrongKey.
func (l *Link) Open(ctx context.Context, sealed []byte, peer func(context.Context, string) (domain.Peer, error)) (sites.Message, error) {
	e, err := parseEnvelope(messageType, sealed)
	if err == nil {
		err = e.verifySender(ctx, peer)
	}
	if err != nil {
		return sites.Message{}, err
	}
	return e.decodeMessage()
}

func (e envelope) verifySender(ctx context.Context, peer func(context.Context, string) (domain.Peer, error)) error {
	from, err := peer(ctx, e.site)
	if err != nil {
		return err
	}
	return e.verifySignature(from.Credentials)
}

// decodeMessage must be called only after the signature was verified.
func (e envelope) decodeMessage() (sites.Message, error) {
	var message sites.Message
	isDecoded := decodeSegment(e.payload, &message)
	if !isDecoded || message.From != e.site || !areCredentialsWellFormed(message.Credentials) {
		return sites.Message{}, domain.Refuse(Malformed, "site %s has signed something that is not a message from it", e.site)
	}
	return message, nil
}

func parseEnvelope(kind string, sealed []byte) (envelope, error) {
	const maxGrowth = 3 // a text grows when it is saved as UTF-16, or with line breaks
	if len(sealed) > maxGrowth*MaxMessage {
		return envelope{}, domain.Refuse(Malformed, "the text has %d bytes, and the limit is %d", len(sealed), MaxMessage)
	}
	malformed := domain.Refuse(Malformed, "the text is not a message of a site, or a part of it is missing")
	text, err := textfile.Text(sealed)
	if err != nil {
		return envelope{}, malformed
	}
	parts := strings.SplitN(string(bytes.Map(dropSpace, text)), "~", MaxKeys+1)
	if len(parts) > MaxKeys {
		return envelope{}, malformed
	}
	var e envelope
	for i, part := range parts {
		head, rest, _ := strings.Cut(part, ".")
		payload, signature, _ := strings.Cut(rest, ".")
		h, ok := parseHeader(kind, head)
		if !ok {
			return envelope{}, malformed
		}
		if i == 0 {
			e.site = h.Site
			e.payload = payload
		} else if h.Site != e.site || payload != "" { // a later part only adds a signature of the same site
			return envelope{}, malformed
		}
		if len(signature) != segmentEncoding().EncodedLen(ed25519.SignatureSize) {
			return envelope{}, malformed
		}
		raw, err := segmentEncoding().DecodeString(signature)
		if err != nil {
			return envelope{}, malformed
		}
		e.seals = append(e.seals, jwsSignature{head, h.Key, raw})
	}
	return e, nil
}

// parseHeader decodes a JWS header. It reports false unless the header has the expected algorithm and
// type, and a valid site name.
func parseHeader(kind, encoded string) (header, bool) {
	if len(encoded) > maxHeader {
		return header{}, false
	}
	var h header
	if !decodeSegment(encoded, &h) {
		return header{}, false
	}
	isExpected := h.Algorithm == algorithm && h.Type == kind
	return h, isExpected && domain.CheckName(h.Site) == nil
}

func dropSpace(c rune) rune {
	switch c {
	case '\n', '\r', ' ', '\t':
		return -1
	default:
		return c
	}
}

func decodeSegment(encoded string, into any) bool {
	text, err := segmentEncoding().DecodeString(encoded)
	return err == nil && json.Unmarshal(text, into) == nil
}

// verifySignature checks one signature: the first that names a known key.
func (e envelope) verifySignature(known domain.Credentials) error {
	keys := publicKeysByID(known)
	for _, s := range e.seals {
		key, ok := keys[s.key]
		if !ok {
			continue
		}
		if !ed25519.Verify(key, []byte(s.header+"."+e.payload), s.signature) {
			return domain.Refuse(domain.WrongKey, "the text was changed after site %s signed it", e.site)
		}
		return nil
	}
	return domain.Refuse(domain.WrongKey,
		"the text is signed with no key that is stored for site %s; if that site has a new key, add it again with `forgeyard sites add`",
		e.site)
}
