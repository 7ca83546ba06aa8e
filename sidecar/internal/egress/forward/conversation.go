package forward

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
)

const (
	// maxControlBytes is the size up to which a message may be an acknowledgement or a goodbye. The largest
	// common one is the Finished of TLS 1.3, whose record has 69 bytes.
	maxControlBytes = 80
	// giveUpAfter is the silence after which a caller has visibly waited for a response.
	giveUpAfter = 500 * time.Millisecond
)

// The records of TLS (RFC 8446 sections 5.1, 5.2 and 6).
const (
	tlsHeaderBytes      = 5
	tlsChangeCipherSpec = 20
	tlsAlert            = 21
	tlsApplicationData  = 23
	tlsMajorVersion     = 3
	tlsHiddenAlertBytes = 19 // TLS 1.3 sends an alert as data: two bytes, its type and a tag
)

// postgresCancelRequest begins the only message of a connection that cancels a statement: its length, and
// the code 80877102. The server closes the connection without a response.
const postgresCancelRequest = "\x00\x00\x00\x10\x04\xd2\x16\x2e"

// conversation is what the sizes and times of messages tell about a byte stream. It reads no content
// but the greeting of ssh, the cancel request of Postgres and the headers of TLS records.
type conversation struct {
	isSSH       bool // its server acknowledges a command at once, so no request is ever seen waiting
	isOneWay    bool // all that the caller has sent is a message that never has a response
	hasResponse bool // the provider has sent something
	sentAlert   bool // the caller's last message was the alert with which TLS closes

	// Since the provider's last message:
	lastSentAt boottime.Instant // zero: the caller has sent nothing
	hasRequest bool             // the caller has sent more than control messages
	hasWaited  bool             // and then it has been silent for giveUpAfter
}

// noteSent takes data of the caller.
func (c *conversation) noteSent(data []byte, now boottime.Instant) {
	c.isSSH = c.isSSH || bytes.HasPrefix(data, []byte("SSH-2.0-"))
	isFirst := !c.hasResponse && !c.isAwaitingResponse()
	c.isOneWay = isFirst && bytes.HasPrefix(data, []byte(postgresCancelRequest))
	records, isTLS := scanTLSRecords(data)
	largest := len(data)
	if isTLS {
		largest = records.largest
	}
	isControl := c.hasResponse && (c.isSSH || largest <= maxControlBytes)
	if isControl {
		c.noteSilenceUntil(now)
	} else {
		c.hasRequest, c.hasWaited = true, false
	}
	c.lastSentAt = now
	c.sentAlert = isTLS && records.endsWithAlert
}

// noteReceived takes data of the provider. The closing messages of TLS are no response.
func (c *conversation) noteReceived(data []byte, hasCallerClosed bool) {
	records, isTLS := scanTLSRecords(data)
	isCallerLeaving := hasCallerClosed || c.sentAlert
	if isTLS && isCallerLeaving && records.largest <= maxControlBytes {
		return
	}
	c.hasResponse = true
	c.lastSentAt, c.hasRequest, c.hasWaited = 0, false, false
}

// noteSilenceUntil takes a moment at which the caller has sent a control message, or has closed.
func (c *conversation) noteSilenceUntil(now boottime.Instant) {
	if c.isAwaitingResponse() && now.Sub(c.lastSentAt) >= giveUpAfter {
		c.hasWaited = true
	}
}

func (c *conversation) isAwaitingResponse() bool { return c.lastSentAt != 0 }

// providerEnd is how the provider's half has ended, after the caller has closed its own.
type providerEnd int

const (
	providerClosed providerEnd = iota
	providerReset
	providerStillOpen // a moment after the release
)

// hasGivenUp reports whether a caller that has closed the connection left a request without a response.
// The worse the end, the less evidence that takes.
func (c *conversation) hasGivenUp(end providerEnd) bool {
	switch end {
	case providerClosed:
		return c.hasRequest && c.hasWaited
	case providerReset:
		return c.hasRequest
	case providerStillOpen:
	}
	return c.hasRequest || c.hasWaited
}

// tlsRecords describes data that consists of whole TLS records.
type tlsRecords struct {
	largest       int // payload
	endsWithAlert bool
}

func scanTLSRecords(data []byte) (records tlsRecords, ok bool) {
	for len(data) >= tlsHeaderBytes {
		kind, size := data[0], int(binary.BigEndian.Uint16(data[3:]))
		isRecord := tlsChangeCipherSpec <= kind && kind <= tlsApplicationData && data[1] == tlsMajorVersion
		if !isRecord || len(data) < tlsHeaderBytes+size {
			return tlsRecords{}, false
		}
		records.largest = max(records.largest, size)
		records.endsWithAlert = kind == tlsAlert || size == tlsHiddenAlertBytes
		data = data[tlsHeaderBytes+size:]
	}
	return records, len(data) == 0
}
