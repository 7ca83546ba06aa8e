package proxy

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"net/url"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// maxMemoryBody is the largest body that stays in memory. A larger one is spooled to an unlinked
// file.
const maxMemoryBody = 1 << 20

// body is a request's whole body, read and validated before anything leaves:
// a malformed or truncated one never starts an effect. The exceptions are in stream and upload.
type body struct {
	memory []byte
	file   *os.File
	stream io.ReadCloser     // set instead of memory and file for the messages of a gRPC call
	upload *upload           // set instead of memory and file, see canStreamUpload
	size   int64             // -1: not known
	digest [sha256.Size]byte // of method, path, query, preconditions and content
}

// diskReserve is the space that bodies leave free, in bytes. The journal is on the same
// disk, and without space no hold of the node could send anything.
const diskReserve = 16 << 20

var (
	errTooLarge = errors.New("body is too large")
	errSpool    = errors.New("spool body") // our disk's fault, not the caller's
)

// readBody fails with errSpool if the disk fails. Any other error is the caller's fault.
func (p *Proxy) readBody(r *http.Request, c call) (*body, error) {
	limit := p.bodyLimit(c)
	if r.ContentLength > limit {
		return nil, newTooLargeError(limit)
	}
	h := c.newRequestHash(r)
	src := io.TeeReader(io.LimitReader(c.rewriteRequestBody(r), limit+1), h)
	var b body
	var buf bytes.Buffer
	n, err := io.CopyN(&buf, src, maxMemoryBody)
	b.size = n
	switch {
	case err == nil: // the buffer is full, and there may be more
		if err := b.spoolToFile(p.cfg, &buf, src); err != nil {
			b.close()
			return nil, err
		}
	case errors.Is(err, io.EOF):
		b.memory = buf.Bytes()
	default:
		return nil, fmt.Errorf("body: %w", err)
	}
	if b.size > limit {
		b.close()
		return nil, newTooLargeError(limit)
	}
	h.Sum(b.digest[:0])
	return &b, nil
}

// The limits of a body in bytes. Any other Config.BodyLimit than the default replaces both.
const (
	defaultBodyLimit = 1 << 30
	largeBodyLimit   = 32 << 30 // for routes that carry image layers and the like
)

func (p *Proxy) bodyLimit(c call) int64 {
	if c.op.Large && p.cfg.BodyLimit == defaultBodyLimit {
		return largeBodyLimit
	}
	return p.cfg.BodyLimit
}

func newTooLargeError(limit int64) error {
	return fmt.Errorf("body: %w: at most %d bytes (proxy.body_limit)", errTooLarge, limit)
}

// newRequestHash hashes the head of a request. The caller adds the body. Preconditions (RFC 9110
// section 13.1) count, because they make it a different request.
func (c call) newRequestHash(r *http.Request) hash.Hash {
	h := sha256.New()
	fmt.Fprintf(h, "%s\x00%s\x00%s\x00%s\x00", c.upstream.provider.Name, r.Method, c.path, r.URL.RawQuery)
	if c.interceptedHost != "" && canonicalHost(&url.URL{Host: c.interceptedHost}) != canonicalHost(c.upstream.provider.URL) {
		fmt.Fprintf(h, "Host\x00%s\x00", c.interceptedHost)
	}
	for _, name := range []string{"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since"} {
		for _, value := range r.Header.Values(name) {
			fmt.Fprintf(h, "%s\x00%s\x00", name, value)
		}
	}
	return h
}

// streamingBody returns a body that is forwarded while it arrives. Its digest covers only the head
// of the request.
func (c call) streamingBody(r *http.Request) *body {
	b := body{stream: r.Body, size: -1}
	c.newRequestHash(r).Sum(b.digest[:0])
	return &b
}

// limitMemory moves a body to a file if it takes more memory than limit.
func (b *body) limitMemory(cfg Config, limit int) error {
	if len(b.memory) <= limit {
		b.memory = bytes.Clone(b.memory) // its buffer can be twice as large
		return nil
	}
	content := bytes.NewBuffer(b.memory)
	b.memory = nil
	return b.spoolToFile(cfg, content, http.NoBody)
}

func (b *body) spoolToFile(cfg Config, head *bytes.Buffer, rest io.Reader) error {
	f, err := os.CreateTemp(cfg.SpoolDir, "forgeyard-body-*")
	if err != nil {
		return fmt.Errorf("%w: %w", errSpool, err)
	}
	b.file = f
	if err := os.Remove(f.Name()); err != nil {
		return fmt.Errorf("%w: %w", errSpool, err)
	}
	b.size, err = io.Copy(spoolFile{f, cfg.Free}, io.MultiReader(head, rest))
	if err != nil {
		return fmt.Errorf("body: %w", err)
	}
	return nil
}

// spoolFile keeps diskReserve free. It wraps its errors in errSpool, because io.Copy mixes them
// with the errors of the caller's connection.
type spoolFile struct {
	f    *os.File
	free func(*os.File) (int64, error)
}

func (s spoolFile) Write(p []byte) (int, error) {
	left, err := s.free(s.f)
	if err == nil && left < diskReserve+int64(len(p)) {
		err = syscall.ENOSPC
	}
	n := 0
	if err == nil {
		n, err = s.f.Write(p)
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", errSpool, err)
	}
	return n, err
}

// freeDiskSpace returns the space that the file system of f has for this user.
func freeDiskSpace(f *os.File) (int64, error) {
	var s unix.Statfs_t
	err := unix.Fstatfs(int(f.Fd()), &s)
	return int64(s.Bavail) * int64(s.Bsize), err
}

// sendReader returns the body for the one send.
func (b *body) sendReader() io.ReadCloser {
	if b.stream != nil {
		return b.stream
	}
	if b.upload != nil {
		return io.NopCloser(b.upload)
	}
	if b.size == 0 {
		return http.NoBody
	}
	if b.file != nil {
		return io.NopCloser(io.NewSectionReader(b.file, 0, b.size))
	}
	return io.NopCloser(bytes.NewReader(b.memory))
}

// wholeDigest returns false if an upload has ended before its last byte.
func (b *body) wholeDigest() (sum [sha256.Size]byte, isWhole bool) {
	if b.upload != nil {
		return b.upload.wholeDigest()
	}
	return b.digest, true
}

// inspectReader returns a new reader of the body, which does not consume what is sent.
func (b *body) inspectReader() io.Reader {
	if b.file != nil {
		return io.NewSectionReader(b.file, 0, b.size)
	}
	return bytes.NewReader(b.memory)
}

func (b *body) close() {
	if b.file != nil {
		b.file.Close()
	}
}
