package access

import (
	"crypto/rand"
	"encoding/base64"
)

// NewSecret draws 256 random bits in a form that travels in headers and files.
func NewSecret() string {
	raw := RandomBytes()
	return base64.RawURLEncoding.EncodeToString(raw[:])
}

// RandomBytes draws 256 random bits.
func RandomBytes() (raw [32]byte) {
	rand.Read(raw[:]) // never fails (Go 1.24)
	return raw
}
