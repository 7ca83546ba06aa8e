package chain

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/authority/store"
)

// Lengths of the hash in the text of a head, in hexadecimal digits.
const (
	ShortestHash = 12
	printedHash  = 32
)

// Head names a link. It authenticates every line up to that link, if it is kept outside the database.
type Head struct {
	Number int64
	Hash   string // the first hexadecimal digits
}

// HeadOf returns the name of a link.
func HeadOf(l store.AuditLink) Head {
	digits := hex.EncodeToString(l.Hash)
	return Head{Number: l.Number, Hash: digits[:min(len(digits), printedHash)]}
}

// ParseHead reads what String has returned. The hash may be cut to ShortestHash digits.
func ParseHead(text string) (Head, bool) {
	number, digits, _ := strings.Cut(strings.ToLower(text), ":")
	n, err := strconv.ParseInt(number, 10, 64)
	ok := err == nil && n > 0 && len(digits) >= ShortestHash && len(digits) <= printedHash && strings.Trim(digits, "0123456789abcdef") == ""
	return Head{Number: n, Hash: digits}, ok
}

// String returns number:hash, or nothing for the zero head.
func (h Head) String() string {
	if h == (Head{}) {
		return ""
	}
	return fmt.Sprintf("%d:%s", h.Number, h.Hash)
}

// Names reports whether h is the name of l.
func (h Head) Names(l store.AuditLink) bool {
	return h.Number == l.Number && strings.HasPrefix(HeadOf(l).Hash, h.Hash)
}
