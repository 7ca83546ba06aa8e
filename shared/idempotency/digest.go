package idempotency

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
)

// Digest is what two requests are compared by. Its text is "sha256:" and 64
// hexadecimal digits in lower case.
type Digest [sha256.Size]byte

const digestPrefix = "sha256:"

func (d Digest) String() string { return digestPrefix + hex.EncodeToString(d[:]) }

func (d Digest) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

func (d *Digest) UnmarshalText(text []byte) error {
	var err error
	*d, err = ParseDigest(string(text))
	return err
}

// ParseDigest reads the text form. It fails with *InvalidError.
func ParseDigest(text string) (Digest, error) {
	var d Digest
	digits, ok := strings.CutPrefix(text, digestPrefix)
	sum, err := hex.DecodeString(digits)
	if !ok || err != nil || len(sum) != len(d) || digits != strings.ToLower(digits) {
		return d, &InvalidError{Field: "digest", Value: text, Allowed: "must be sha256: and 64 hexadecimal digits in lower case"}
	}
	copy(d[:], sum)
	return d, nil
}

// Request is what of an HTTP request belongs to its caller's intent.
type Request struct {
	Method string
	Path   string // as it was sent, with its escapes; "" is "/"
	Query  string // as it was sent, without the ?
	Type   string // the Content-Type header
	Body   []byte
}

// digestPurpose distinguishes these digests from others, and their first version from later
// ones.
const digestPurpose = "forgeyard-request-v1"

// Digest is the canonical digest: equal for two requests that say the same. The
// package comment defines it for other languages.
func (r Request) Digest() Digest {
	media, body := r.canonicalContent()
	h := sha256.New()
	for _, part := range []string{digestPurpose, r.Method, cmp.Or(r.Path, "/"), canonicalQuery(r.Query), media, string(body)} {
		h.Write(netstring(part))
	}
	return Digest(h.Sum(nil))
}

// netstring keeps parts apart: no two lists of them are one text.
func netstring(part string) []byte { return []byte(strconv.Itoa(len(part)) + ":" + part + ",") }

// canonicalQuery orders the parameters by name. Those of one name keep their
// order, which may mean something.
func canonicalQuery(query string) string {
	parts := slices.DeleteFunc(strings.Split(query, "&"), func(p string) bool { return p == "" })
	slices.SortStableFunc(parts, func(a, b string) int {
		nameA, _, _ := strings.Cut(a, "=")
		nameB, _, _ := strings.Cut(b, "=")
		return strings.Compare(nameA, nameB)
	})
	return strings.Join(parts, "&")
}

// canonicalContent is the media type and the body as they are digested. Without a body
// its type says nothing.
func (r Request) canonicalContent() (media string, body []byte) {
	if len(r.Body) == 0 {
		return "", nil
	}
	kind, parameters, _ := strings.Cut(r.Type, ";")
	kind = asciiLower(strings.Trim(kind, " \t"))
	if kind == "application/json" || strings.HasSuffix(kind, "+json") {
		if canonical, ok := canonicalJSON(r.Body); ok {
			return kind, canonical
		}
		return kind, r.Body
	}
	parameters = strings.Trim(parameters, " \t")
	if parameters != "" {
		kind += ";" + parameters
	}
	return kind, r.Body
}

// asciiLower leaves what is not ASCII alone: languages fold that differently.
func asciiLower(text string) string {
	out := []byte(text)
	for i, c := range out {
		if c >= 'A' && c <= 'Z' {
			out[i] = c + 'a' - 'A'
		}
	}
	return string(out)
}
