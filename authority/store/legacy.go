package store

import (
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
)

// The SQL stores write a keep as the lease of an operator with the purpose work, which no operator has.
// Data 0.5: every stored keep has this form.

const keepPrefix = string(lease.HolderPipeline) + ":"

// HolderKindColumn is the SQL expression for the kind of the holder of the lease l.
const HolderKindColumn = `CASE WHEN l.holder_kind = 'person' AND l.purpose = 'work' THEN 'pipeline' ELSE l.holder_kind END`

// EncodeHolder returns the holder of a lease as its row has it.
func EncodeHolder(h lease.Holder) lease.Holder {
	if h.Kind == lease.HolderPipeline {
		return lease.Holder{Kind: lease.HolderPerson, ID: keepPrefix + h.ID}
	}
	return h
}

// DecodeHolder reverses EncodeHolder.
func DecodeHolder(h lease.Holder, p lease.Purpose) lease.Holder {
	if h.Kind == lease.HolderPerson && p == lease.Work {
		return lease.Holder{Kind: lease.HolderPipeline, ID: strings.TrimPrefix(h.ID, keepPrefix)}
	}
	return h
}
