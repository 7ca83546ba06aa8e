package wal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// The file begins with a header: magic, run, size of the ring, number of synced records, checksum.
// The ring follows in the second page. A record is its checksum, its length, its number and its
// content. It may wrap around the end of the ring.
const (
	magic       = "fywal\x00\x00\x01"
	headerBytes = len(magic) + 3*8 + 4
	pageBytes   = 4096

	// Overhead is the space that a record takes beside its content, in bytes.
	Overhead = 4 + 4 + 8
)

func checksum(seed uint32, text []byte) uint32 {
	return crc32.Update(seed, crc32.MakeTable(crc32.Castagnoli), text) // the table is made once
}

// Position is a place between two records. The zero Position is in no log.
type Position struct {
	run     uint64 // random for each Create, and never 0
	records uint64 // before this place
	offset  uint64 // bytes before this place, over all rounds of the ring
}

// Run names the log of p.
func (p Position) Run() uint64 { return p.run }

// Records returns how many records the log has before p.
func (p Position) Records() uint64 { return p.records }

// After returns the Position behind records that follow p.
func (p Position) After(records [][]byte) Position {
	for _, r := range records {
		p.records++
		p.offset += uint64(Overhead + len(r))
	}
	return p
}

// Bytes returns p for ParsePosition.
func (p Position) Bytes() []byte {
	text := binary.BigEndian.AppendUint64(nil, p.run)
	text = binary.BigEndian.AppendUint64(text, p.records)
	return binary.BigEndian.AppendUint64(text, p.offset)
}

// ParsePosition reads what Bytes returned. Empty text is the zero Position.
func ParsePosition(text []byte) (Position, error) {
	if len(text) == 0 {
		return Position{}, nil
	}
	if len(text) != 3*8 {
		return Position{}, fmt.Errorf("position in the log has %d bytes: must have 24", len(text))
	}
	return Position{run: binary.BigEndian.Uint64(text), records: binary.BigEndian.Uint64(text[8:]), offset: binary.BigEndian.Uint64(text[16:])}, nil
}

// appendRecord appends the record that follows p to text, and moves p behind it. The run is part
// of the checksum, so that no record of an earlier run and no content can pass for this record.
func (p *Position) appendRecord(text, content []byte) []byte {
	p.records++
	p.offset += uint64(Overhead + len(content))
	start := len(text)
	text = binary.BigEndian.AppendUint32(text, 0)
	text = binary.BigEndian.AppendUint32(text, uint32(len(content)))
	text = binary.BigEndian.AppendUint64(text, p.records)
	text = append(text, content...)
	binary.BigEndian.PutUint32(text[start:], checksum(uint32(p.run), text[start+4:]))
	return text
}

// parseNextRecord returns the record that follows p, if text begins with it, and moves p behind it.
func (p *Position) parseNextRecord(text []byte) (content, rest []byte, ok bool) {
	if len(text) < Overhead {
		return nil, nil, false
	}
	end := Overhead + uint64(binary.BigEndian.Uint32(text[4:]))
	if end > uint64(len(text)) || binary.BigEndian.Uint64(text[8:]) != p.records+1 ||
		binary.BigEndian.Uint32(text) != checksum(uint32(p.run), text[4:end]) {
		return nil, nil, false
	}
	p.records++
	p.offset += end
	return text[Overhead:end:end], text[end:], true
}

type header struct{ run, size, synced uint64 }

func (h header) appendTo(text []byte) []byte {
	start := len(text)
	text = append(text, magic...)
	text = binary.BigEndian.AppendUint64(text, h.run)
	text = binary.BigEndian.AppendUint64(text, h.size)
	text = binary.BigEndian.AppendUint64(text, h.synced)
	return binary.BigEndian.AppendUint32(text, checksum(0, text[start:]))
}

func parseHeader(text []byte) (h header, ok bool) {
	const sum = headerBytes - 4
	if len(text) < headerBytes || string(text[:len(magic)]) != magic || binary.BigEndian.Uint32(text[sum:]) != checksum(0, text[:sum]) {
		return header{}, false
	}
	text = text[len(magic):]
	h = header{run: binary.BigEndian.Uint64(text), size: binary.BigEndian.Uint64(text[8:]), synced: binary.BigEndian.Uint64(text[16:])}
	return h, h.size > 0
}
