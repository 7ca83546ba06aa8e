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

// inMemory is up to where a body stays in memory; above it it is spooled to a
// file that has no name.
const inMemory = 1 << 20

// body is a request's whole body, read and validated before anything leaves:
// a malformed or truncated one never starts an effect.
type body struct {
	memory []byte
	file   *os.File
	stream io.ReadCloser     // instead of both: a body that was not read here
	size   int64             // -1: not known
	digest [sha256.Size]byte // of method, path, query, preconditions and content
}

// reserve is the space that bodies leave free, in bytes. The journal is on the same
// disk, and without space no hold of the node could send anything.
const reserve = 16 << 20

var (
	errTooLarge = errors.New("body is too large")
	errSpool    = errors.New("spool body") // our disk's fault, not the caller's
)

// readBody reads r's body. It fails with errSpool, or by the caller's fault.
func (p *Proxy) readBody(r *http.Request, c call) (*body, error) {
	limit := p.bodyLimit(c)
	if r.ContentLength > limit {
		return nil, tooLarge(limit)
	}
	h := c.digest(r)
	src := io.TeeReader(io.LimitReader(c.content(r), limit+1), h)
	var b body
	var buf bytes.Buffer
	n, err := io.CopyN(&buf, src, inMemory)
	b.size = n
	if err == nil { // there may be more
		if err := b.spool(p.cfg, &buf, src); err != nil {
			b.close()
			return nil, err
		}
	} else if !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("body: %w", err)
	} else {
		b.memory = buf.Bytes()
	}
	if b.size > limit {
		b.close()
		return nil, tooLarge(limit)
	}
	h.Sum(b.digest[:0])
	return &b, nil
}

// The limits of a body in bytes, unless Config.BodyLimit has another value than the first.
const (
	usualBody = 1 << 30
	largeBody = 32 << 30 // for routes that carry image layers and the like
)

func (p *Proxy) bodyLimit(c call) int64 {
	if c.op.Large && p.cfg.BodyLimit == usualBody {
		return largeBody
	}
	return p.cfg.BodyLimit
}

func tooLarge(limit int64) error {
	return fmt.Errorf("body: %w: at most %d bytes (proxy.body_limit)", errTooLarge, limit)
}

// digest begins that of a request. One under another precondition (RFC 9110 section
// 13.1) is another one.
func (c call) digest(r *http.Request) hash.Hash {
	h := sha256.New()
	fmt.Fprintf(h, "%s\x00%s\x00%s\x00%s\x00", c.upstream.provider.Name, r.Method, c.path, r.URL.RawQuery)
	if c.named != "" && plainHost(&url.URL{Host: c.named}) != plainHost(c.upstream.provider.URL) {
		fmt.Fprintf(h, "Host\x00%s\x00", c.named)
	}
	for _, name := range []string{"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since"} {
		for _, value := range r.Header.Values(name) {
			fmt.Fprintf(h, "%s\x00%s\x00", name, value)
		}
	}
	return h
}

// streamed returns a body that is forwarded while it arrives. Its digest is that of the request's
// head.
func (c call) streamed(r *http.Request) *body {
	b := body{stream: r.Body, size: -1}
	c.digest(r).Sum(b.digest[:0])
	return &b
}

func (b *body) spool(cfg Config, head *bytes.Buffer, rest io.Reader) error {
	f, err := os.CreateTemp(cfg.SpoolDir, "forgeyard-body-*")
	if err != nil {
		return fmt.Errorf("%w: %w", errSpool, err)
	}
	b.file = f
	if err := os.Remove(f.Name()); err != nil {
		return fmt.Errorf("%w: %w", errSpool, err)
	}
	if b.size, err = io.Copy(spoolFile{f, cfg.Free}, io.MultiReader(head, rest)); err != nil {
		return fmt.Errorf("body: %w", err)
	}
	return nil
}

// spoolFile leaves the reserve free. It marks errors of the file, which a copy mixes
// with the caller's.
type spoolFile struct {
	f    *os.File
	free func(*os.File) (int64, error)
}

// Write implements io.Writer.
func (s spoolFile) Write(p []byte) (int, error) {
	left, err := s.free(s.f)
	if err == nil && left < reserve+int64(len(p)) {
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

// free returns the space that the file system of f has for this user.
func free(f *os.File) (int64, error) {
	var s unix.Statfs_t
	err := unix.Fstatfs(int(f.Fd()), &s)
	return int64(s.Bavail) * s.Bsize, err
}

// reader returns the body for the one send.
func (b *body) reader() io.ReadCloser {
	if b.stream != nil {
		return b.stream
	}
	if b.size == 0 {
		return http.NoBody
	}
	if b.file != nil {
		return io.NopCloser(io.NewSectionReader(b.file, 0, b.size))
	}
	return io.NopCloser(bytes.NewReader(b.memory))
}

// look returns the body for ourselves.
func (b *body) look() io.Reader {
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
