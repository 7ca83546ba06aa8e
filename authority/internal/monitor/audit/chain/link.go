package chain

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"math"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// MaxLines is how many lines one link covers at most.
const MaxLines = 1024

// MaxBackdating is how much older than the lines before it a new line may be. A transaction that
// has read the clock commits within seconds.
const MaxBackdating = 10 * time.Minute

const (
	format       = 1
	digestLength = 16
)

// Key has the secrets of a chain. The first one seals, and each verifies the links that were made with it.
type Key [][]byte

// KeyOf derives the key of an authority's chain from the keys of its receipts, of which there is at least one.
func KeyOf(authority string, receipts ...epoch.ReceiptKey) Key {
	var k Key
	for _, secret := range receipts {
		m := hmac.New(sha256.New, secret[:])
		m.Write([]byte("forgeyard-audit-chain-v1\x00" + authority))
		k = append(k, m.Sum(nil))
	}
	return k
}

// header begins the body of a link. Times are seconds since 1970.
type header struct {
	Format   uint8
	Complete bool              // the link reached the end of the log
	Previous [sha256.Size]byte // the hash of the link before
	After    int64             // the last number that the link before covers
	Before   int64             // no line of an earlier link is newer
	Earliest int64             // an older line of this link was backdated
	Sealed   int64
	Lapsed   int64 // the retention of older lines had ended by then
}

// entry is what a link knows of one line.
type entry struct {
	seq, at int64
	digest  [digestLength]byte
}

// hasher computes the keyed hashes of lines and links.
type hasher struct {
	mac hash.Hash
	buf []byte
}

func newHasher(secret []byte) *hasher { return &hasher{mac: hmac.New(sha256.New, secret)} }

// findHasher returns the hasher with which a link was made. If there is none, it returns one that rejects the link.
func (k Key) findHasher(l store.AuditLink) *hasher {
	for _, secret := range k[1:] {
		if h := newHasher(secret); hmac.Equal(l.Hash, h.hashLink(l)) {
			return h
		}
	}
	return newHasher(k[0])
}

func (h *hasher) macOfFields(kind byte, numbers []int64, texts ...string) []byte {
	h.buf = append(h.buf[:0], kind)
	for _, n := range numbers {
		h.buf = binary.BigEndian.AppendUint64(h.buf, uint64(n))
	}
	for _, text := range texts {
		h.buf = append(binary.BigEndian.AppendUint64(h.buf, uint64(len(text))), text...)
	}
	h.mac.Reset()
	h.mac.Write(h.buf)
	return h.mac.Sum(nil)
}

func (h *hasher) hashLine(l store.AuditLine) [digestLength]byte {
	return [digestLength]byte(h.macOfFields('a', []int64{l.Seq, l.At.UnixMicro(), int64(l.Epoch)}, l.Actor, l.Action, l.Scope, l.Lease, l.Node, l.Reason))
}

func (h *hasher) hashLink(l store.AuditLink) []byte {
	return h.macOfFields('l', []int64{l.Number, l.Through, l.Newest}, string(l.Body))
}

// verifyAndDecodeLink returns the header of a link and the rest of its body, if the link was made with the key.
func (h *hasher) verifyAndDecodeLink(l store.AuditLink) (head header, entries []byte, ok bool) {
	if !hmac.Equal(l.Hash, h.hashLink(l)) {
		return head, nil, false
	}
	n, err := binary.Decode(l.Body, binary.BigEndian, &head)
	return head, l.Body[n:], err == nil && head.Format == format
}

// appendDeltaEncoded writes e as its distance from the entry before it.
func (e entry) appendDeltaEncoded(body []byte, before entry) []byte {
	return append(binary.AppendVarint(binary.AppendVarint(body, e.seq-before.seq), e.at-before.at), e.digest[:]...)
}

// decodeNext reads the entry after e from a body that verifyAndDecodeLink has returned.
func (e entry) decodeNext(body []byte) (entry, []byte) {
	seq, n := binary.Varint(body)
	at, m := binary.Varint(body[n:])
	body = body[n+m:]
	return entry{seq: e.seq + seq, at: e.at + at, digest: [digestLength]byte(body)}, body[digestLength:]
}

// Times are the two times that a link records.
type Times struct {
	Sealed time.Time
	Lapsed time.Time // the retention of older lines has ended
}

// Times returns the times of a link. They are zero unless the link was made with the key.
func (k Key) Times(l store.AuditLink) Times {
	head, _, ok := k.findHasher(l).verifyAndDecodeLink(l)
	if !ok {
		return Times{}
	}
	return Times{Sealed: time.Unix(head.Sealed, 0).UTC(), Lapsed: time.Unix(head.Lapsed, 0).UTC()}
}

// Seal returns the link that follows last, which is the zero link for the first one. lines are the
// next lines of the log. Fewer than MaxLines mean that there are no more for now.
func (k Key) Seal(last store.AuditLink, lines []store.AuditLine, t Times) store.AuditLink {
	h := newHasher(k[0])
	head := header{
		Format:   format,
		Complete: len(lines) < MaxLines,
		After:    last.Through,
		Before:   last.Newest,
		Earliest: math.MinInt64,
		Sealed:   t.Sealed.Unix(),
		Lapsed:   t.Lapsed.Unix(),
	}
	copy(head.Previous[:], last.Hash)
	switch before, _, genuine := k.findHasher(last).verifyAndDecodeLink(last); {
	case genuine && before.Complete:
		head.Earliest = min(last.Newest, head.Sealed) - int64(MaxBackdating/time.Second)
		fallthrough
	case genuine:
		head.Lapsed = max(head.Lapsed, before.Lapsed)
	case len(last.Hash)+len(last.Body) > 0 || last.Number != 0: // a forged age would excuse the deletion of all earlier links
		head.Before = head.Sealed
	}
	l := store.AuditLink{Number: last.Number + 1, Through: last.Through, Newest: head.Before}
	l.Body, _ = binary.Append(nil, binary.BigEndian, head) // all fields have a fixed size
	before := entry{seq: head.After, at: head.Sealed}
	for _, line := range lines {
		e := entry{seq: line.Seq, at: line.At.Unix(), digest: h.hashLine(line)}
		l.Body, before = e.appendDeltaEncoded(l.Body, before), e
		l.Through, l.Newest = e.seq, max(l.Newest, e.at)
	}
	l.Hash = h.hashLink(l)
	return l
}
