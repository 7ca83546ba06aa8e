package client

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// Step names the work of the hold as a step of its job, by the words of its command line. The sidecar gets only a
// digest of them. Work and Supervise then return a *RefusedError with the reason unknown-attempt, if an earlier step
// with the same words has left an unknown outcome under a lease of the job whose policy is reconcile.
func Step(words ...string) Option {
	sum := sha256.Sum256(fmt.Appendf(nil, "%x", words)) // hexadecimal words cannot run into each other
	return func(o *options) { o.step = hex.EncodeToString(sum[:16]) }
}
