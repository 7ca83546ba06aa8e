package recovery

import (
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// rowDigest says what a transaction has found in one row. Exactly one of the names is set. A digest
// leaves out what changes outside transactions, such as the expiry of a session.
type rowDigest struct {
	Scope   scope.Scope       `json:",omitzero"` // with its leases that have not ended
	Session string            `json:",omitempty"`
	Freeze  string            `json:",omitempty"`
	Key     *idempotency.Name `json:",omitempty"`
	Digest  digest
}

func digestRows(l store.Loaded) []rowDigest {
	out := make([]rowDigest, 0, len(l.Scopes)+len(l.Sessions)+len(l.Freezes)+len(l.Keys))
	for id, rec := range l.Scopes {
		out = append(out, rowDigest{Scope: rec.Scope, Digest: digestScope(rec, l.Leases[id])})
	}
	for id, s := range l.Sessions {
		out = append(out, rowDigest{Session: id, Digest: digestSession(s)})
	}
	for id, r := range l.Freezes {
		out = append(out, rowDigest{Freeze: id, Digest: digestFreeze(r)})
	}
	for _, k := range l.Keys {
		out = append(out, rowDigest{Key: new(k.Name), Digest: digestKey(k)})
	}
	return out
}

// digestScope does not depend on the order of the leases.
func digestScope(rec lease.Record, held []lease.Lease) digest {
	d := emptyDigest.addNumber(uint64(rec.Epoch)).addText(string(rec.State)).addNumber(rec.Ordinal).addNumber(uint64(rec.Queued))
	for i := range held {
		l := &held[i]
		d += emptyDigest.addText(l.ID).addText(string(l.State)).addText(l.SupersededBy).addText(l.EndedBy)
	}
	return d
}

func digestSession(s lease.Session) digest {
	return emptyDigest.addNumber(s.SetVersion).addText(s.Nonce).addText(string(s.End))
}

func digestFreeze(r reservation.Reservation) digest { return emptyDigest.addText(string(r.State)) }

func digestKey(k idempotency.Record) digest {
	return emptyDigest.addText(string(k.State)).addText(k.Attempt)
}

// digest is FNV-1a with 64 bits. Every transaction computes some, so it allocates nothing.
type digest uint64

const (
	emptyDigest digest = 14695981039346656037
	fnvPrime    digest = 1099511628211
)

func (d digest) addNumber(n uint64) digest {
	for range 8 {
		d = (d ^ digest(n&0xff)) * fnvPrime
		n >>= 8
	}
	return d
}

func (d digest) addText(text string) digest {
	for i := range len(text) {
		d = (d ^ digest(text[i])) * fnvPrime
	}
	return d * fnvPrime // a zero byte ends the text
}
