package http1

import (
	"bytes"
	"net/http"
	"strings"
)

// maxKeptHead is the largest buffer for heads that a connection keeps between calls, in bytes.
const maxKeptHead = 16 << 10

// Head is what http.Response does not say about the head of a response.
type Head struct {
	// Spelling maps the canonical name of a header or a declared trailer to the server's spelling,
	// where the two differ.
	Spelling map[string]string
	// BodyReady is set if the first read of the body does not wait for the server.
	BodyReady bool
}

// Head describes the last response.
func (c *Conn) Head() Head { return c.head }

// readResponse reads the head of one response, which may be an interim response (1xx).
func (c *Conn) readResponse(req *http.Request) (*http.Response, error) {
	early, _ := c.in.Peek(c.in.Buffered()) // cannot fail
	c.source.recorded = append(c.source.recorded[:0], early...)
	c.source.recording = true
	resp, err := http.ReadResponse(c.in, req)
	c.source.recording = false
	raw := c.source.recorded
	if cap(raw) > maxKeptHead {
		c.source.recorded = nil
	}
	if err != nil {
		return nil, err
	}
	end := len(raw) - c.in.Buffered()
	c.head = Head{BodyReady: isBodyReady(resp, raw[end:])}
	c.head.restoreFields(resp, string(raw[:end]))
	return resp, nil
}

func isBodyReady(resp *http.Response, received []byte) bool {
	switch {
	case resp.Body == http.NoBody:
		return true
	case len(resp.TransferEncoding) > 0: // net/http waits for the rest of a chunk
		return bytes.HasSuffix(received, []byte("\r\n0\r\n\r\n")) || string(received) == "0\r\n\r\n"
	}
	return len(received) > 0
}

// restoreFields undoes what the parser of net/http does to a head: it changes the case of names, drops
// a Connection header that has "close", and adds Cache-Control to "Pragma: no-cache".
func (h *Head) restoreFields(resp *http.Response, raw string) {
	_, fields, _ := strings.Cut(raw, "\n")
	hasCacheControl := false
	keptConnection := resp.Header["Connection"] != nil
	for line := range strings.Lines(fields) {
		name, value, ok := strings.Cut(line, ":")
		if !ok {
			continue
		}
		canonical := h.recordSpelling(name)
		switch canonical { // a folded line begins with a space, and so matches nothing
		case "Cache-Control":
			hasCacheControl = true
		case "Connection":
			if !keptConnection {
				resp.Header.Add("Connection", strings.TrimSpace(value))
			}
		case "Trailer":
			for trailer := range strings.SplitSeq(value, ",") {
				h.recordSpelling(strings.TrimSpace(trailer))
			}
		}
	}
	if !hasCacheControl {
		delete(resp.Header, "Cache-Control")
	}
}

func (h *Head) recordSpelling(name string) (canonical string) {
	canonical = http.CanonicalHeaderKey(name)
	if canonical != name {
		if h.Spelling == nil {
			h.Spelling = map[string]string{}
		}
		h.Spelling[canonical] = name
	}
	return canonical
}
