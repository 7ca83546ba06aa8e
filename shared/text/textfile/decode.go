package textfile

import (
	"bytes"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const byteOrderMark = "\ufeff"

// Decode reads UTF-8, and UTF-16 with a byte-order mark. It returns UTF-8 without that mark, and leaves line ends
// as they are. It fails with *Error.
func Decode(raw []byte) ([]byte, error) {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), raw) // it rejects nothing
	wasUTF16 := !bytes.HasSuffix(raw, text)
	for at := 0; at < len(text); {
		r, size := utf8.DecodeRune(text[at:])
		switch {
		case r == 0:
			return nil, newLineError(text[:at], "has a zero byte, which comes from binary data, or from UTF-16 without a byte-order mark")
		case r == utf8.RuneError && wasUTF16: // the decoder has replaced it
			return nil, newLineError(text[:at], "has a broken character of UTF-16")
		case r == utf8.RuneError && size == 1:
			return nil, newLineError(text[:at], "is not UTF-8")
		}
		at += size
	}
	return bytes.TrimLeft(text, byteOrderMark), nil
}
