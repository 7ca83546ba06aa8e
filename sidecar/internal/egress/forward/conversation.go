package forward

import (
	"bytes"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
)

const (
	// maxControlBytes is the size up to which a message may be an acknowledgement or a goodbye. The largest
	// common one is the Finished of TLS 1.3, whose record has 69 bytes.
	maxControlBytes = 80
	// maxGoodbyeBytes bounds all control messages of one goodbye. For ssh nothing else tells it from an upload.
	maxGoodbyeBytes = 512
	// giveUpAfter is the silence after which a caller has visibly waited for a response.
	giveUpAfter = 500 * time.Millisecond
	// minMissedKeepAlives tells an ssh client that has asked in vain from an idle one, which is silent only once.
	minMissedKeepAlives = 2
)

// These begin a message, and have the same length.
const (
	sshGreeting = "SSH-2.0-"
	// postgresCancelRequest is the only message of a connection that cancels a statement: its length, and the
	// code 80877102. The server closes the connection without a response.
	postgresCancelRequest = "\x00\x00\x00\x10\x04\xd2\x16\x2e"
)

// postgresCancelBytes is the length of that message.
const postgresCancelBytes = 16

// conversation is what the sizes and times of messages tell about a byte stream. It reads no content
// but the greeting of ssh, the cancel request of Postgres and the headers of TLS records. How TCP splits the
// data into reads changes nothing.
//
// Any message of the provider looks like a response. So an acknowledgement of ssh or HTTP/2 hides a request, and the
// session tickets of TLS 1.3 can hide the first one. A cancel request of Postgres is not recognised inside TLS.
type conversation struct {
	// isSSH is true for ssh. Its server acknowledges a command at once, so no request is ever seen waiting.
	isSSH bool
	// isOneWay is true if all that the caller has sent is a message that never has a response.
	isOneWay bool
	// hasResponse is true if the provider has sent something.
	hasResponse    bool
	sent, received recordScanner

	// hasSSHGreetingEnded is true if the caller has sent its whole greeting.
	hasSSHGreetingEnded bool
	// hasSSHSession is true if the caller has sent more than its greeting, so a command may have started.
	hasSSHSession bool

	// closedAt is when the caller has ended its half. It is zero until then.
	closedAt boottime.Instant
	// isSSHLost is true if the client has given up on a silent server. Nothing that arrives later changes that.
	isSSHLost bool

	// The following fields cover the time since the provider's last message.

	// start has the first bytes that the caller has sent.
	start string
	// sentBytes counts all bytes that the caller has sent.
	sentBytes int
	// plainBytes counts those outside TLS records, since the caller was silent for giveUpAfter.
	plainBytes int
	// lastSentAt is zero if the caller has sent nothing.
	lastSentAt boottime.Instant
	// hasRequest is true if the caller has sent more than control messages.
	hasRequest bool
	// hasWaited is true if the caller has been silent for giveUpAfter after such a request.
	hasWaited bool
	// silences counts how often the caller has been silent that long.
	silences int
	// isDropped is true if the provider has closed TLS under a request that had waited that long.
	isDropped bool
}

// noteSent takes data of the caller.
func (c *conversation) noteSent(data []byte, now boottime.Instant) {
	c.received.endTurn()
	c.noteProtocol(data)
	if c.isSilentUntil(now) {
		c.plainBytes = 0
	}
	largestRecord, plainBytes := c.sent.scanRecords(data)
	c.plainBytes += plainBytes
	isShort := max(largestRecord, c.plainBytes) <= maxControlBytes
	if c.hasResponse && (c.isSSH || isShort) {
		c.noteSilenceUntil(now)
	} else {
		c.hasRequest, c.hasWaited = true, false
	}
	c.lastSentAt = now
}

func (c *conversation) noteProtocol(sent []byte) {
	missing := len(sshGreeting) - len(c.start)
	c.start += string(sent[:min(missing, len(sent))])
	c.sentBytes += len(sent)
	c.isSSH = c.isSSH || c.start == sshGreeting
	c.isOneWay = !c.hasResponse && c.start == postgresCancelRequest && c.sentBytes <= postgresCancelBytes
	if c.isSSH {
		c.noteSSHSent(sent)
	}
}

func (c *conversation) noteSSHSent(sent []byte) {
	if !c.hasSSHGreetingEnded {
		_, sent, c.hasSSHGreetingEnded = bytes.Cut(sent, []byte("\n"))
	}
	c.hasSSHSession = c.hasSSHSession || len(sent) > 0
}

// noteReceived takes data of the provider. The closing messages of TLS are no response.
func (c *conversation) noteReceived(data []byte, hasCallerClosed bool, now boottime.Instant) {
	if c.hasSSHSession && hasCallerClosed && c.silences >= minMissedKeepAlives {
		c.isSSHLost = true // the network is back at once, and brings the responses that the client has missed
	}
	earlierDataBytes := c.received.dataBytes
	largestRecord, plainBytes := c.received.scanRecords(data)
	isCallerLeaving := hasCallerClosed || c.sent.endsWithAlert
	if isCallerLeaving && plainBytes == 0 && largestRecord <= maxControlBytes {
		return
	}
	hasData := plainBytes > 0 || c.received.dataBytes > earlierDataBytes
	if !hasData && c.hasSlowRequest(now) { // a quick alert is how TLS rejects a client
		c.isDropped = c.received.endsWithAlert
		return
	}
	c.sent.endTurn()
	c.hasResponse, c.isDropped = true, false
	if !strings.HasPrefix(sshGreeting, c.start) { // both sides of ssh greet at once
		c.start = ""
	}
	c.sentBytes, c.plainBytes = 0, 0
	c.silences = 0
	c.lastSentAt = 0
	c.hasRequest = false
	c.hasWaited = false
}

func (c *conversation) noteCallerClosed(now boottime.Instant) {
	c.noteSilenceUntil(now)
	c.closedAt = now
}

// noteProviderSilentUntil comes before any data or end of the provider. An ssh server that can be reached closes
// right after its client. If it has not, the session is judged as a release at that moment would have judged it.
func (c *conversation) noteProviderSilentUntil(now boottime.Instant) {
	isLate := c.closedAt != 0 && now.Sub(c.closedAt) >= goodbyeTimeout
	if isLate && c.hasSSHSession {
		c.isSSHLost = c.hasGivenUp(providerStillOpen)
	}
}

// noteSilenceUntil takes a moment at which the caller has sent a control message, or has closed.
func (c *conversation) noteSilenceUntil(now boottime.Instant) {
	if c.isSilentUntil(now) {
		c.hasWaited = true
		c.silences++
	}
}

func (c *conversation) isSilentUntil(now boottime.Instant) bool {
	return c.isAwaitingResponse() && now.Sub(c.lastSentAt) >= giveUpAfter
}

// hasSlowRequest is false for the first message, which may be the hello of TLS.
func (c *conversation) hasSlowRequest(now boottime.Instant) bool {
	return c.hasResponse && c.hasRequest && c.isSilentUntil(now)
}

func (c *conversation) isAwaitingResponse() bool { return c.lastSentAt != 0 }

func (c *conversation) mayBeGoodbye() bool { return !c.hasRequest && c.sentBytes <= maxGoodbyeBytes }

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
	if c.isSSHLost {
		return true
	}
	switch end {
	case providerClosed:
		return c.hasRequest && c.hasWaited
	case providerReset:
		return c.hasRequest
	case providerStillOpen:
	}
	return c.hasRequest || c.hasWaited
}
