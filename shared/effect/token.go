package effect

import (
	"crypto/sha256"
	"encoding/hex"
)

// The lengths that a Token can have.
const (
	TokenLength   = 36 // a UUID as text
	ShortestToken = 32 // its digits alone
)

// Token is what a provider recognises a retry by: a function of the effect's
// id alone, which is durable before the first byte leaves, so that it is the
// same after a retry and after a restart (FC-69). It is a UUID of version 8
// (RFC 9562); where a provider takes less than TokenLength characters, its
// digits alone.
func Token(effectID string, limit int) string {
	sum := sha256.Sum256([]byte("forgeyard-effect-v1:" + effectID))
	sum[6] = sum[6]&0x0f | 0x80
	sum[8] = sum[8]&0x3f | 0x80
	s := hex.EncodeToString(sum[:16])
	if limit < TokenLength {
		return s
	}
	return s[:8] + "-" + s[8:12] + "-" + s[12:16] + "-" + s[16:20] + "-" + s[20:]
}
