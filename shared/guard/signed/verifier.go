package signed

import (
	"errors"
	"net/http"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/guard"
)

// Header carries the token beside those of package guard.
const Header = guard.HeaderSignature

// ErrNoSignature says that a write came without a signed token.
var ErrNoSignature = errors.New("signed: no signed token")

// Verifier accepts only writes whose token an authority has signed.
type Verifier struct {
	Keys  func() Keys // of now; called for each write
	Clock clock.Clock
}

// Check verifies that the headers of a write say what its signed token does. It
// fails like Keys.Verify and Grant.Covers, or with ErrNoSignature.
func (v Verifier) Check(h http.Header, keys []guard.Key, m guard.Mark) error {
	tokens := h.Values(Header)
	if len(tokens) != 1 {
		return ErrNoSignature
	}
	g, err := v.Keys().Verify(v.Clock.Now(), tokens[0])
	if err != nil {
		return err
	}
	return g.Covers(keys, m)
}
