package lease

import (
	"time"
	"unicode"
)

// Limits of a request. The command, the sidecar and the authority all check them, so that a request
// which cannot succeed is refused where it begins. Lengths of texts are in bytes.
const (
	MaxScopes = 64
	MaxName   = 200
	MaxReason = 500
)

// Misleading reports whether a name must not have the character, because it ends a line or changes
// the direction of the text around it.
func Misleading(r rune) bool { return unicode.In(r, unicode.Zl, unicode.Zp, unicode.Bidi_Control) }

// MaxWait bounds the wait of a request. The policy of a scope may allow less.
const MaxWait = 7 * 24 * time.Hour
