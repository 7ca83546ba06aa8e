package uplink

import "github.com/forgeyard/concurrency/shared/ability"

// NewWith is New for a later version, whose requests need these abilities.
func NewWith(cfg Config, needed ability.Fields) *Uplink {
	u := New(cfg)
	u.needed = needed
	return u
}
