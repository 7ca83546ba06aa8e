package signin

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"time"
)

const (
	// maxGroupNames is how many bytes of group names a ticket holds before it holds hashes.
	maxGroupNames = 1500
	hashSize      = 8
)

// ticket is what the session cookie contains: the hash of a token, or an identity.
type ticket struct {
	Token       []byte    `json:"t,omitempty"`
	Name        string    `json:"n,omitempty"`
	Groups      []string  `json:"g,omitempty"`
	GroupHashes []byte    `json:"h,omitempty"`
	Provider    string    `json:"p,omitempty"` // fingerprint of the settings under which Name was accepted
	Secret      string    `json:"s"`
	Expires     time.Time `json:"e"`
}

// sessionID names the session in the store, without showing its secret.
func (t *ticket) sessionID() string {
	sum := sha256.Sum256([]byte(t.Secret))
	return hex.EncodeToString(sum[:])
}

// compactGroups replaces many names by their hashes. Secret must be set.
func (t *ticket) compactGroups() {
	size := 0
	for _, name := range t.Groups {
		size += len(name) + len(`"",`)
	}
	if size <= maxGroupNames {
		return
	}
	for _, name := range t.Groups {
		t.GroupHashes = append(t.GroupHashes, t.hashGroup(name)...)
	}
	t.Groups = nil
}

// resolveGroups returns the names of the ticket's groups.
func (t *ticket) resolveGroups(d Directory) []string {
	if len(t.GroupHashes) == 0 {
		return t.Groups
	}
	member := map[string]bool{}
	for hash := range slices.Chunk(t.GroupHashes, hashSize) {
		member[string(hash)] = true
	}
	return slices.DeleteFunc(d.GroupNames(), func(name string) bool { return !member[t.hashGroup(name)] })
}

// hashGroup is salted, so that nobody can prepare a name that collides with another.
func (t *ticket) hashGroup(name string) string {
	sum := sha256.Sum256([]byte(t.Secret + name))
	return string(sum[:hashSize])
}
