package join

import (
	"crypto/sha512"
	"encoding/base64"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
)

// NewToken returns the text of a join token. One that is bound to node names has their patterns after
// a dot. They need not be stored, because the hash covers them.
func NewToken(nodes []string) string {
	if len(nodes) == 0 {
		return access.NewSecret()
	}
	return access.NewSecret() + "." + base64.RawURLEncoding.EncodeToString([]byte(strings.Join(nodes, ",")))
}

// HashToken returns the hash under which a join token is stored.
// Data 0.5: a token with names is stored under another hash function.
func HashToken(text string) [32]byte {
	if strings.Contains(text, ".") {
		return sha512.Sum512_256([]byte(text))
	}
	return access.Hash(text)
}

// CheckTokenAllows fails with *RefusedError if a join token is bound to other node names. The result
// counts only for a token whose hash is stored.
func CheckTokenAllows(text, node string) error {
	_, encoded, bound := strings.Cut(text, ".")
	if !bound {
		return nil
	}
	decoded, err := base64.RawURLEncoding.DecodeString(encoded)
	patterns := strings.Split(string(decoded), ",")
	if err != nil || !matchesAny(patterns, node) {
		return Refusef("the join token allows the node names %s, not %s; change node in the sidecar's configuration, or use another token", strings.Join(patterns, ", "), node)
	}
	return nil
}
