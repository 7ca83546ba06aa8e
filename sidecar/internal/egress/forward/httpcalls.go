package forward

import (
	"bufio"
	"bytes"
	"net/http"
	"regexp"
	"slices"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// maxPipelinedCalls bounds the requests that wait for a response on one connection.
const maxPipelinedCalls = 1000

var requestLine = regexp.MustCompile(`^[A-Z-]+ \S+ HTTP/1\.[01]$`)

// httpCalls follows a raw connection for as long as it carries plain HTTP/1. It changes no byte.
type httpCalls struct {
	mayHaveRoutes   bool // so a GET may be declared a mutation
	mayLeaveWrites  bool // a write without a response counts as any request on a raw connection does
	mayGoOn         bool // a write has an open outcome despite its response, as after 202
	hasRead         bool // the last request was a read
	hadOtherRequest bool // some request was no read
	hadResponse     bool // some request has got a response
	hasLeftWrite    bool // the caller has closed while a write had no response

	// Each lasts for good. The responses to earlier requests are still followed after an unreadable one.
	hasUnreadableRequest, hasUnreadableResponse bool

	requests, responses messageScanner
	pending             []httpCall // without a whole response, the oldest first
}

// httpCall is a read, a write, or neither, as a GET that asks for an upgrade is.
type httpCall struct {
	method          string
	isRead, isWrite bool
	isSent          bool // the whole request
	hasResponse     bool // at least its head
}

func (c *httpCalls) isUnreadable() bool { return c.hasUnreadableRequest || c.hasUnreadableResponse }

func (c *httpCalls) noteSent(data []byte) {
	if !c.isUnreadable() {
		c.hasUnreadableRequest = !c.requests.scanMessages(data, requestHandler{c})
	}
}

func (c *httpCalls) noteReceived(data []byte) {
	if !c.hasUnreadableResponse {
		c.hasUnreadableResponse = !c.responses.scanMessages(data, responseHandler{c})
	}
}

// noteCallerClosed leaves the outcome of each pending write open. A server may end its response only because its
// client has left, while the work goes on.
func (c *httpCalls) noteCallerClosed() {
	c.mayGoOn = c.mayGoOn || c.hasPendingWrite()
	c.hasLeftWrite = c.findUnansweredWrite() != ""
}

func (c *httpCalls) hasPendingWrite() bool {
	return slices.ContainsFunc(c.pending, func(call httpCall) bool { return !call.isRead })
}

// hasOnlyReadsLeft reports whether each request is a read, or a write with a known outcome.
func (c *httpCalls) hasOnlyReadsLeft() bool {
	if !c.hasReadAll() || c.mayHaveRoutes {
		return false
	}
	return !c.mayGoOn && !c.hasPendingWrite()
}

// hasAllResponses reports whether each request has its whole response, with any status.
func (c *httpCalls) hasAllResponses() bool {
	return c.hasReadAll() && len(c.pending) == 0 && !c.hasLeftWrite
}

// hasReadAll is false for a part of a head, because that may be a short message of another protocol.
func (c *httpCalls) hasReadAll() bool {
	hasPartOfHead := c.requests.part == inHead && !c.requests.isBetweenMessages()
	return !c.isUnreadable() && !hasPartOfHead
}

// findUnansweredWrite returns the method of a write that has no response, or "".
func (c *httpCalls) findUnansweredWrite() string {
	i := slices.IndexFunc(c.pending, func(call httpCall) bool { return call.isWrite && !call.hasResponse })
	if c.hasUnreadableResponse || c.mayLeaveWrites || i < 0 {
		return ""
	}
	return c.pending[i].method
}

type requestHandler struct{ *httpCalls }

func (h requestHandler) checkFirstLine(line []byte) bool { return requestLine.Match(line) }

// beginMessage also records a request that it cannot parse, because a server may be more lenient.
func (h requestHandler) beginMessage(head []byte) (bodyFraming, bool) {
	if len(h.pending) == maxPipelinedCalls {
		return bodyFraming{}, false
	}
	method, _, _ := bytes.Cut(head, []byte(" "))
	call := httpCall{method: string(method)}
	call.isWrite = !route.IsSafeMethod(call.method) && call.method != http.MethodConnect
	r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(head)))
	if err != nil || r.Method == http.MethodConnect {
		h.pending = append(h.pending, call)
		return bodyFraming{}, false
	}
	call.isWrite = call.isWrite || route.FindMethodOverride(r.Header) != ""
	call.isRead = !call.isWrite && len(r.Header["Upgrade"]) == 0
	h.hasRead = call.isRead
	h.hadOtherRequest = h.hadOtherRequest || !call.isRead
	h.pending = append(h.pending, call)
	return bodyFraming{isChunked: len(r.TransferEncoding) > 0, length: r.ContentLength}, true
}

func (h requestHandler) endMessage() bool {
	h.pending[len(h.pending)-1].isSent = true
	return true
}

type responseHandler struct{ *httpCalls }

func (h responseHandler) checkFirstLine(line []byte) bool {
	return bytes.HasPrefix(line, []byte("HTTP/1."))
}

func (h responseHandler) beginMessage(head []byte) (bodyFraming, bool) {
	if len(h.pending) == 0 {
		return bodyFraming{}, false
	}
	call := &h.pending[0]
	r, err := http.ReadResponse(bufio.NewReader(bytes.NewReader(head)), &http.Request{Method: call.method})
	if err != nil || r.StatusCode == http.StatusSwitchingProtocols {
		return bodyFraming{}, false
	}
	if r.StatusCode < http.StatusOK { // an interim response
		return bodyFraming{}, true
	}
	call.hasResponse = true
	h.hadResponse = true
	if state, _ := effect.Outcome(effect.Attempt{Sent: effect.Answered, Status: r.StatusCode}); state == effect.Unknown && !call.isRead {
		h.mayGoOn = true
	}
	// After an early response a client may leave out the body, and the next request would be taken for it.
	if r.Body == http.NoBody {
		return bodyFraming{}, call.isSent
	}
	return bodyFraming{isChunked: len(r.TransferEncoding) > 0, length: r.ContentLength}, call.isSent
}

func (h responseHandler) endMessage() bool {
	if h.pending[0].hasResponse {
		h.pending = h.pending[1:]
	}
	return true
}
