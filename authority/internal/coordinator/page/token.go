package page

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
)

const (
	sumLength = 6    // bytes of each of the two checksums of a token
	maxToken  = 4096 // bytes of the text of a token
)

// List identifies a list together with its filters.
type List struct{ sum [sumLength]byte }

// Named returns the list of this name with these filters. The filters must be the same for each
// page, so leave out the limit and the present time. They must encode as JSON.
func Named(name string, filters ...any) List {
	return List{sum: checksum(mustEncodeJSON(append([]any{name}, filters...)))}
}

// Token returns the token of the page that starts after key. The key must encode as JSON. The
// caller can decode it, so it must hold nothing that the caller may not see.
func (l List) Token(key any) string {
	body := append(l.sum[:], mustEncodeJSON(key)...)
	sum := checksum(body)
	return base64.RawURLEncoding.EncodeToString(append(sum[:], body...))
}

// After returns the key in a token, or nil for the empty token of the first page. It fails with
// an *input.Error.
func (l List) After[K any](token string) (*K, error) {
	if token == "" {
		return nil, nil
	}
	const damaged = "must be the next_page_token of the page before, unchanged; leave it out to start at the first page"
	refuse := func(problem string) (*K, error) {
		return nil, &input.Error{Field: "page_token", Value: input.Clip(token), Problem: problem}
	}
	raw, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(token) > maxToken || len(raw) < 2*sumLength || checksum(raw[sumLength:]) != [sumLength]byte(raw) {
		return refuse(damaged)
	}
	if [sumLength]byte(raw[sumLength:]) != l.sum {
		return refuse("belongs to another list or to other filters; repeat the filters of the first page, or leave it out to start again")
	}
	key, text := new(K), raw[2*sumLength:]
	if json.Unmarshal(text, key) != nil || bytes.Contains(text, []byte(`\u0000`)) { // Postgres takes no NUL
		return refuse(damaged)
	}
	return key, nil
}

func checksum(data []byte) [sumLength]byte {
	sum := sha256.Sum256(data)
	return [sumLength]byte(sum[:])
}

func mustEncodeJSON(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic("page: encode: " + err.Error()) // texts, numbers and times always encode
	}
	return text
}
