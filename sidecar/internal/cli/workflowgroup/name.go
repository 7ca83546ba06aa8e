package workflowgroup

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
)

// hashLength is the length of the hash at the end of a long name, in hexadecimal
// digits.
const hashLength = 40

// encodeGroupName writes canonical parts within the characters of a scope's name, so that
// it can be read back: type:value, joined by +. Within a value @ begins and ends
// a run of capitals, since names of groups have no case, and :hh is any other
// byte. "++" occurs only before the hash of a name that was too long.
func encodeGroupName(parts []Part) string {
	var b strings.Builder
	for i, p := range parts {
		if i > 0 {
			b.WriteByte('+')
		}
		b.WriteString(string(p.Type) + ":" + escapeValue(p.Value))
	}
	whole := b.String()
	if len(whole) <= scope.MaxName {
		return whole
	}
	sum := sha256.Sum256([]byte(whole))
	return whole[:scope.MaxName-hashLength-2] + "++" + hex.EncodeToString(sum[:])[:hashLength]
}

func escapeValue(v string) string {
	var b strings.Builder
	capitals := false
	last := byte(0)
	for i := range len(v) {
		c := v[i]
		upper := c >= 'A' && c <= 'Z'
		if upper != capitals {
			b.WriteByte('@')
			capitals, last = upper, '@'
		}
		switch {
		case upper:
			c += 'a' - 'A'
			b.WriteByte(c)
		case needsNoEscape(c, last, i == len(v)-1):
			b.WriteByte(c)
		default:
			fmt.Fprintf(&b, ":%02x", c)
			c = ':'
		}
		last = c
	}
	if capitals {
		b.WriteByte('@')
	}
	return b.String()
}

// needsNoEscape reports whether a byte stands for itself. A scope's name has neither ..
// nor //, and does not end in /.
func needsNoEscape(c, last byte, end bool) bool {
	switch {
	case c == '.':
		return last != '.'
	case c == '/':
		return last != '/' && !end
	}
	return c >= 'a' && c <= 'z' || c >= '0' && c <= '9' || c == '-' || c == '_'
}
