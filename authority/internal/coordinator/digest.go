package coordinator

import (
	"crypto/sha256"
	"encoding/json"

	"github.com/forgeyard/concurrency/shared/lease"
)

// Digests tells a retry from another request with the same command id.
type Digests struct {
	verb    string
	current [sha256.Size]byte  // is stored
	former  *[sha256.Size]byte // is only compared; may be nil
}

// Digest hashes what two requests with one command id must have in common. Nonces and fresh
// identifiers stay out of it.
//
// The result is stored, so the verb and the JSON of the request are a stored format. That includes
// the names and the order of the fields of every struct in it. A new field must add nothing while it
// is zero: tag it omitzero, or append it only when it is set. testdata/digests.txt pins each command.
func Digest(verb string, request any) Digests {
	return Digests{verb: verb, current: hashRequest(verb, request)}
}

// WithFormer also accepts the digest of the request in the form that release 0.1 hashed.
func (d Digests) WithFormer(request any) Digests {
	d.former = new(hashRequest(d.verb, request))
	return d
}

func hashRequest(verb string, request any) [sha256.Size]byte {
	text, err := json.Marshal(request)
	if err != nil { // requests are plain values
		text = []byte(err.Error())
	}
	return sha256.Sum256(append([]byte("forgeyard-command-v1\x00"+verb+"\x00"), text...))
}

// FormerFinding is a Finding as release 0.1 hashed it.
type FormerFinding struct {
	Resolutions []lease.Resolution
	Reopen      bool
	Seen        string
}

// ToFormerFinding reports false if f uses a newer field: release 0.1 cannot have stored it.
func ToFormerFinding(f Finding) (FormerFinding, bool) {
	return FormerFinding{f.Resolutions, f.Reopen, f.Seen}, len(f.Without) == 0 && f.Reason == ""
}
