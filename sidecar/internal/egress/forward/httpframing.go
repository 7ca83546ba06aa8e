package forward

import (
	"bytes"
	"strconv"
	"strings"
)

// maxHeadBytes bounds the head of a message of HTTP/1, and each line of a chunked body.
const maxHeadBytes = 64 << 10

// messagePart is where a messageScanner is in a message (RFC 9112 sections 6 and 7.1).
type messagePart int

const (
	inHead messagePart = iota
	inSizedBody
	inEndlessBody // it ends with the connection
	inChunkSize
	inChunkData
	inChunkEnd
	inTrailer
)

// bodyFraming says how the body of a message ends.
type bodyFraming struct {
	isChunked bool
	length    int64 // -1: with the connection
}

// messageHandler is one direction of a connection. A method that returns false ends the scan.
type messageHandler interface {
	checkFirstLine(line []byte) bool
	beginMessage(head []byte) (bodyFraming, bool)
	endMessage() bool
}

// messageScanner finds the messages of HTTP/1 in one direction. How the data is split changes nothing.
type messageScanner struct {
	part      messagePart
	text      []byte // the head, or the line, as far as it has come
	lineStart int    // in text
	left      int64  // of the body or the chunk
}

func (s *messageScanner) isBetweenMessages() bool { return s.part == inHead && len(s.text) == 0 }

// scanMessages returns false if the data is no HTTP/1.
func (s *messageScanner) scanMessages(data []byte, h messageHandler) bool {
	ok := true
	for ok && len(data) > 0 && s.part != inEndlessBody {
		isLineEnd := data[0] == '\r' || data[0] == '\n'
		switch {
		case isLineEnd && s.isBetweenMessages(): // servers ignore that (RFC 9112 section 2.2)
			data = data[1:]
		case s.part == inSizedBody || s.part == inChunkData:
			data, ok = s.skipContent(data, h)
		default:
			data, ok = s.readLine(data, h)
		}
	}
	return ok
}

func (s *messageScanner) skipContent(data []byte, h messageHandler) (rest []byte, ok bool) {
	n := min(s.left, int64(len(data)))
	s.left -= n
	switch {
	case s.left > 0:
	case s.part == inChunkData:
		s.part = inChunkEnd
	default:
		return data[n:], s.endMessage(h)
	}
	return data[n:], true
}

func (s *messageScanner) readLine(data []byte, h messageHandler) (rest []byte, ok bool) {
	piece, rest, isWhole := bytes.Cut(data, []byte("\n"))
	s.text = append(s.text, piece...)
	startsWithLetter := len(s.text) > 0 && 'A' <= s.text[0] && s.text[0] <= 'Z'
	if len(s.text) > maxHeadBytes || s.part == inHead && !startsWithLetter {
		return nil, false
	}
	if !isWhole {
		return nil, true
	}
	line := bytes.TrimSuffix(s.text[s.lineStart:], []byte("\r"))
	if s.part == inHead {
		return rest, s.endHeadLine(line, h)
	}
	s.text = s.text[:0]
	return rest, s.endBodyLine(string(line), h)
}

func (s *messageScanner) endHeadLine(line []byte, h messageHandler) bool {
	if s.lineStart == 0 && !h.checkFirstLine(line) {
		return false
	}
	s.text = append(s.text, '\n')
	s.lineStart = len(s.text)
	if len(line) > 0 {
		return true
	}
	body, ok := h.beginMessage(s.text)
	s.text, s.lineStart = s.text[:0], 0
	switch {
	case !ok:
		return false
	case body.isChunked:
		s.part = inChunkSize
	case body.length < 0:
		s.part = inEndlessBody
	case body.length > 0:
		s.part, s.left = inSizedBody, body.length
	default:
		return s.endMessage(h)
	}
	return true
}

func (s *messageScanner) endBodyLine(line string, h messageHandler) bool {
	if s.part == inChunkEnd {
		s.part = inChunkSize
		return line == ""
	}
	if s.part == inTrailer {
		return line != "" || s.endMessage(h)
	}
	digits, _, _ := strings.Cut(line, ";")
	size, err := strconv.ParseUint(strings.TrimSpace(digits), 16, 63)
	s.part, s.left = inChunkData, int64(size)
	if size == 0 {
		s.part = inTrailer
	}
	return err == nil
}

func (s *messageScanner) endMessage(h messageHandler) bool {
	s.part = inHead
	return h.endMessage()
}
