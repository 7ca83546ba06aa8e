package forward

import "encoding/binary"

// The records of TLS (RFC 8446 sections 5.1, 5.2 and 6).
const (
	tlsHeaderBytes      = 5
	tlsChangeCipherSpec = 20
	tlsAlert            = 21
	tlsApplicationData  = 23
	tlsMajorVersion     = 3
	tlsMaxMinorVersion  = 3
	tlsHiddenAlertBytes = 19 // TLS 1.3 sends an alert as data: two bytes, its type and a tag
)

// recordScanner follows the TLS records of one direction.
type recordScanner struct {
	header        []byte // of the next record, as far as it has come
	size, missing int    // the payload of the last record, and how much of that has not come
	dataBytes     int64  // of all records but alerts, so far
	endsWithAlert bool   // the last message was the alert with which TLS closes
	isPlain       bool   // what has come in this turn is no TLS
}

// scanRecords returns the size of the largest record of which data has a part, and how many bytes belong to no record.
func (s *recordScanner) scanRecords(data []byte) (largestRecord, plainBytes int) {
	for len(data) > 0 && !s.isPlain {
		if s.missing > 0 {
			n := min(s.missing, len(data))
			s.missing -= n
			data = data[n:]
			largestRecord = max(largestRecord, s.size)
			if !s.endsWithAlert {
				s.dataBytes += int64(n)
			}
			continue
		}
		s.header = append(s.header, data[0])
		data = data[1:]
		if !mayBeRecordHeader(s.header) {
			plainBytes = len(s.header)
			*s = recordScanner{isPlain: true}
		} else if len(s.header) == tlsHeaderBytes {
			s.beginRecord()
		}
	}
	return largestRecord, plainBytes + len(data)
}

func (s *recordScanner) beginRecord() {
	s.size = int(binary.BigEndian.Uint16(s.header[3:]))
	s.missing = s.size
	s.endsWithAlert = s.header[0] == tlsAlert || s.size == tlsHiddenAlertBytes
	s.header = s.header[:0]
}

// hasOnlyRecords reports whether TLS has carried data, and nothing else has come since.
func (s *recordScanner) hasOnlyRecords() bool { return s.dataBytes > 0 }

// endTurn is for a message of the other side. After that, a protocol can begin TLS, as Postgres and SMTP do.
func (s *recordScanner) endTurn() { s.isPlain = false }

// mayBeRecordHeader checks the last byte of start.
func mayBeRecordHeader(start []byte) bool {
	last := start[len(start)-1]
	switch len(start) {
	case 1:
		return tlsChangeCipherSpec <= last && last <= tlsApplicationData
	case 2:
		return last == tlsMajorVersion
	case 3:
		return 1 <= last && last <= tlsMaxMinorVersion
	}
	return true
}
