package proxy

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"hash"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// lingerTimeout is how long a caller may pause the rest of an upload that has its response already.
const lingerTimeout = 10 * time.Second

// maxEarlyRejection is the largest body of an early rejection that gets a length, in bytes.
const maxEarlyRejection = 64 << 10

var (
	errUploadStopped  = errors.New("the upload was stopped")
	errEndNotRecorded = errors.New("the sidecar cannot write to its disk")
	errCallerLeft     = errors.New("the client did not send its whole body")
)

// canStreamUpload reports whether a body may be sent while it arrives. An incomplete body must be harmless
// at the provider, and the proxy must not need the whole body first. A small body is not worth streaming.
func (p *Proxy) canStreamUpload(r *http.Request, c call) bool {
	leavesNoPart := c.op.Atomic || c.op.Harmless
	hasSuitableLength := r.ContentLength > maxMemoryBody && r.ContentLength <= p.bodyLimit(c)
	if !leavesNoPart || !hasSuitableLength {
		return false
	}
	if isGRPC(r) || isUpgradeRequest(r) {
		return false
	}
	return c.idempotencyKey(r) == "" && !c.needsWholeBody(r)
}

// needsWholeBody reports whether the body is rewritten, or a rule or a probe reads it.
func (c call) needsWholeBody(r *http.Request) bool {
	if c.op.QuotesURL || c.op.Precondition.NeedsRequestBody() || c.outcomeRules().NeedRequestBody() {
		return true
	}
	mayProbe := !c.upstream.isSignedRequest(r.Header, r.URL.RawQuery)
	return mayProbe && c.op.Probe.NeedsRequestBody()
}

// streamUpload sends a mutation while its body arrives. It returns false if the gate has not let it begin. Then
// its body is unread and it has no response, so it can be spooled and wait (DESIGN 4.9).
func (p *Proxy) streamUpload(w http.ResponseWriter, r *http.Request, c call) (isHandled bool) {
	permit, refused := p.newJobCall(r, c).Admit()
	if refused != nil {
		return false
	}
	content := c.newUploadBody(w, r)
	defer content.upload.stopAndWait()
	c.op.Safety, refused = c.checkPreconditions(r, content)
	if refused != nil {
		permit.Done()
		return false
	}
	refused = p.beginAndSend(w, r, permit, &mutation{p: p, call: c, content: content, incoming: r})
	if egress.CanWait(refused) {
		return false
	}
	if refused != nil {
		p.rejectRequest(w, r, c, refused)
	}
	content.upload.stopAndWait()
	p.discardRestOfUpload(w, r)
	return true
}

// discardRestOfUpload reads and drops the rest of a body whose response was sent early. Many clients read the
// response only after they have sent their whole body, and would otherwise see a connection reset.
// It does nothing if the response has no Content-Length: such a response ends only when the handler returns.
func (p *Proxy) discardRestOfUpload(w http.ResponseWriter, r *http.Request) {
	if w.Header().Get("Connection") != "close" || w.Header().Get("Content-Length") == "" {
		return
	}
	caller := http.NewResponseController(w)
	err := caller.Flush()
	for err == nil {
		_ = caller.SetReadDeadline(p.cfg.Clock.Now().Add(lingerTimeout)) // a closed connection needs none
		_, err = io.CopyN(io.Discard, r.Body, maxMemoryBody)
	}
}

// addLengthToRejection buffers a short rejection and sets its Content-Length, which discardRestOfUpload needs.
// It leaves a success alone, because its body may show the progress of the upload.
func addLengthToRejection(resp *http.Response) {
	if resp.ContentLength >= 0 || resp.StatusCode < http.StatusMultipleChoices {
		return
	}
	body := resp.Body
	text, err := io.ReadAll(io.LimitReader(body, maxEarlyRejection+1))
	isWhole := err == nil && len(text) <= maxEarlyRejection
	var rest io.Reader // what the caller reads after text
	switch {
	case err != nil:
		rest = errorReader{err}
	case isWhole:
		rest = errorReader{io.EOF}
	default:
		rest = body
	}
	resp.Body = &readCloser{Reader: io.MultiReader(bytes.NewReader(text), rest), Closer: body}
	if isWhole && len(resp.Trailer) == 0 {
		resp.Header.Set("Content-Length", strconv.Itoa(len(text)))
	}
}

// newUploadBody returns a body whose digest covers only the head of the request.
// upload.wholeDigest also covers the content.
func (c call) newUploadBody(w http.ResponseWriter, r *http.Request) *body {
	content := &body{size: r.ContentLength}
	content.upload = &upload{caller: w, request: r, hash: c.newRequestHash(r), left: r.ContentLength}
	content.upload.hash.Sum(content.digest[:0])
	return content
}

// upload is the body of a mutation that is sent while it arrives. It is read outside the handler's goroutine.
// A mutation that is not streamed has a nil upload, so the methods that it calls accept a nil receiver.
type upload struct {
	caller  http.ResponseWriter
	request *http.Request
	effect  *egress.RunningEffect // set before the first read

	reading sync.Mutex // held during a read

	mu          sync.Mutex
	hash        hash.Hash
	left        int64 // bytes that were not passed on yet
	hasBegun    bool  // the caller's body was read from
	isStopped   bool  // nothing more is passed on
	isAbandoned bool  // the last byte is never passed on
	isBroken    bool  // the caller has ended the body too soon
}

func (u *upload) Read(b []byte) (int, error) {
	u.reading.Lock()
	defer u.reading.Unlock()
	err := u.beginRead()
	if err != nil {
		return 0, err
	}
	n, err := u.request.Body.Read(b)
	if u.isLastPart(n) {
		diskErr := u.effect.MarkComplete()
		if diskErr != nil {
			return 0, errEndNotRecorded
		}
	}
	return u.passOn(b[:n], err)
}

func (u *upload) isLastPart(size int) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return int64(size) == u.left
}

func (u *upload) beginRead() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.left == 0 {
		return io.EOF
	}
	if u.isStopped {
		return errUploadStopped
	}
	u.hasBegun = true
	return nil
}

// passOn hashes and counts the data that was read from the caller. It returns what Read must return.
func (u *upload) passOn(data []byte, readErr error) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	isLast := int64(len(data)) == u.left
	mustWithhold := isLast && u.isAbandoned
	if u.isStopped || mustWithhold {
		return 0, errUploadStopped
	}
	if readErr != nil && !isLast {
		u.isBroken = true
		return 0, errCallerLeft
	}
	u.hash.Write(data)
	u.left -= int64(len(data))
	return len(data), nil
}

// stopTransfer ends a running read, and fails later ones. It does not block. Only its first call touches the request, so
// it may be called after the handler has ended.
func (u *upload) stopTransfer() {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	mayBeReading := u.hasBegun && u.left > 0
	if mayBeReading && !u.isStopped {
		stopReading(u.caller)
	}
	u.isStopped = true
}

// stopAndWait stops the upload and waits for a running read. Afterwards the handler may use the request body.
func (u *upload) stopAndWait() {
	u.stopTransfer()
	u.reading.Lock() // only to wait until Read has returned
	defer u.reading.Unlock()
}

// bindAttempt sets the effect that records the upload. It also stops the upload when ctx ends.
func (u *upload) bindAttempt(ctx context.Context, e *egress.RunningEffect) {
	if u == nil {
		return
	}
	u.effect = e
	context.AfterFunc(ctx, u.stopTransfer)
}

// withholdLastByte makes sure that an incomplete upload stays so, and reports whether it is incomplete. It leaves the
// connection open, because a response may be arriving. So an upload that gets an early 503 has failed, and is not unknown.
func (u *upload) withholdLastByte() (isIncomplete bool) {
	if u == nil {
		return false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.isAbandoned = true
	return u.left > 0
}

// wholeDigest returns the digest of the whole request, or false if the upload is incomplete.
func (u *upload) wholeDigest() (sum [sha256.Size]byte, isWhole bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.hash.Sum(sum[:0])
	return sum, u.left == 0
}

// prepareResponse closes the caller's connection after a response that comes before the end of the upload.
// Otherwise net/http would wait for the rest of the upload before it responds. It reports whether the
// connection will be closed.
func (u *upload) prepareResponse() (willClose bool) {
	if u == nil || u.request.ProtoMajor != 1 {
		return false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.left > 0 {
		u.caller.Header().Set("Connection", "close")
	}
	return u.left > 0
}

// prepareRefusal is prepareResponse for an attempt that has ended. The refusal does not wait for more of the body.
func (u *upload) prepareRefusal() {
	if u == nil {
		return
	}
	u.stopAndWait()
	u.prepareResponse()
	isIncomplete := u.withholdLastByte()
	if isIncomplete {
		stopReading(u.caller)
	}
}

// wasBroken reports whether the caller has ended the body too soon.
func (u *upload) wasBroken() bool {
	if u == nil {
		return false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.isBroken
}

// explainIncompleteUpload changes the refusal for an upload that has ended before its last byte.
func (s *mutation) explainIncompleteUpload(why *gate.Refusal) {
	why.Code = gate.CodeProviderUnreachable
	why.Detail = "the upload was interrupted (" + s.attempt.Cause + "), and has left nothing that others use"
	cut := s.life.Permit.CheckRunning()
	if cut != nil && !s.life.Permit.IsInGrace() {
		why.Code = cut.Code
	} else if s.content.upload.wasBroken() {
		why.Code = gate.CodeBadRequest
	}
}
