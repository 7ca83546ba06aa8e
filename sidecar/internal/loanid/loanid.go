package loanid

import (
	"crypto/sha256"
	"fmt"
	"path"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	prefix    = "loan-"
	hashBytes = 12
)

// NewSuffix returns the end of the id. It is the same for each repeat of a command.
func NewSuffix(command string) string {
	sum := sha256.Sum256([]byte(command))
	return fmt.Sprintf("/%s%x", prefix, sum[:hashBytes])
}

// HasSuffix reports whether an id ends as that of a loan.
func HasSuffix(job ownership.Job) bool {
	hash, hasPrefix := strings.CutPrefix(path.Base(string(job)), prefix)
	return hasPrefix && len(hash) == 2*hashBytes
}
