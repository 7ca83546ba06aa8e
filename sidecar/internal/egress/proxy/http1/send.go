package http1

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"
)

// maxInlineRequest is the size of a request, in bytes, that the kernel takes without waiting for the server.
// A socket has 16 KiB for this by default (tcp(7), tcp_wmem).
const maxInlineRequest = 8 << 10

// uploadGrace is how long an upload may go on after the end of a rejection, as in net/http.
const uploadGrace = 50 * time.Millisecond

// uploadStallLimit ends an upload that makes no progress after the end of a success.
const uploadStallLimit = 5 * time.Second

var errStillUploading = errors.New("the upload has not ended")

// startRequest writes a small request. It writes a large one on another goroutine, because the
// server may respond before it has read everything.
func (c *Conn) startRequest(req *http.Request, written func()) error {
	size, err := checkAndSizeHeaders(req)
	if err != nil {
		return err
	}
	if req.ContentLength >= 0 && size+req.ContentLength <= maxInlineRequest {
		return c.writeRequest(req, written)
	}
	uploaded := make(chan error, 1)
	c.uploaded = uploaded
	go func() {
		err := c.writeRequest(req, written)
		uploaded <- err
		if err != nil {
			c.Abort()
		}
	}()
	return nil
}

// checkAndSizeHeaders checks the head of req, and returns about how many bytes it has.
func checkAndSizeHeaders(req *http.Request) (int64, error) {
	if !httpguts.ValidHeaderFieldName(req.Method) { // both are tokens
		return 0, fmt.Errorf("method %q: must be a token", req.Method)
	}
	size := len(req.URL.EscapedPath()) + len(req.URL.RawQuery)
	for name, values := range req.Header {
		for _, value := range values {
			if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
				return 0, fmt.Errorf("header %q: has a character that HTTP does not allow", name)
			}
			size += len(name) + len(value) + len(": \r\n")
		}
	}
	return int64(size), nil
}

func (c *Conn) writeRequest(req *http.Request, written func()) error {
	out, ok := c.client.writers.Get().(*bufio.Writer)
	if !ok {
		out = bufio.NewWriterSize(nil, 32<<10)
	}
	out.Reset(&c.sink)
	err := req.Write(out)
	if err == nil {
		err = out.Flush()
	}
	out.Reset(nil)
	c.client.writers.Put(out)
	if err == nil && written != nil {
		written()
	}
	return err
}

// waitForUpload follows the end of a response, and reports whether the request was written whole. A server may
// report success and then read on, so such an upload continues for as long as it makes progress.
func (c *Conn) waitForUpload(keep bool) bool {
	if !c.isAccepted {
		return keep && c.awaitUploadEnd(uploadGrace) == nil
	}
	for {
		before := c.sink.written.Load()
		err := c.awaitUploadEnd(uploadStallLimit)
		hasMoved := c.sink.written.Load() > before
		if !errors.Is(err, errStillUploading) {
			return err == nil
		}
		if !hasMoved {
			c.hasStalled = true
			return false
		}
	}
}

// awaitUploadEnd returns the result of the upload, or errStillUploading after the timeout.
func (c *Conn) awaitUploadEnd(timeout time.Duration) error {
	late := c.client.Clock.NewTimer(timeout)
	defer late.Stop()
	select {
	case err := <-c.uploaded:
		return err
	case <-late.C():
		return errStillUploading
	}
}

// countingWriter is the connection as requests are written to it.
type countingWriter struct {
	to      io.Writer
	written atomic.Int64
}

func (w *countingWriter) Write(b []byte) (int, error) {
	n, err := w.to.Write(b)
	w.written.Add(int64(n))
	return n, err
}
