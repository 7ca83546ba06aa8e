package textfile

import (
	"bytes"
	"encoding/binary"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

const byteOrderMark = "\ufeff"

// Decode returns raw as UTF-8 without a byte-order mark. It leaves line ends as they are, and does
// not copy a text that is UTF-8 already. It fails with *Error.
func Decode(raw []byte) (text []byte, err error) {
	switch size, order := detectCodeUnits(raw); {
	case size > 1:
		text, err = decodeUTF16Or32(raw, size, order)
	case utf8.Valid(raw) || bytes.IndexByte(raw, 0) >= 0: // a zero byte is refused below
		text = raw
	default:
		text, err = decodeWindows1252(raw)
	}
	if err != nil {
		return nil, err
	}
	if at := bytes.IndexByte(text, 0); at >= 0 {
		return nil, newLineError(text[:at], "has a zero byte, which comes from binary data, or from UTF-16 that `>>` of PowerShell has added")
	}
	return bytes.TrimLeft(text, byteOrderMark), nil
}

// detectCodeUnits returns the size of a code unit in bytes, and their order. Without a mark, the zero bytes
// of the first character show both (RFC 4627, section 3).
func detectCodeUnits(raw []byte) (int, binary.ByteOrder) {
	starts := func(prefix string) bool { return bytes.HasPrefix(raw, []byte(prefix)) }
	ascii := func(b byte) bool { return 0 < b && b < utf8.RuneSelf }
	switch {
	case starts("\xff\xfe\x00\x00"):
		return 4, binary.LittleEndian
	case starts("\x00\x00\xfe\xff"):
		return 4, binary.BigEndian
	case starts("\xff\xfe"), len(raw) > 1 && ascii(raw[0]) && raw[1] == 0:
		return 2, binary.LittleEndian
	case starts("\xfe\xff"), len(raw) > 1 && raw[0] == 0 && ascii(raw[1]):
		return 2, binary.BigEndian
	}
	return 1, nil
}

// decodeUTF16Or32 reads UTF-16 or UTF-32. The decoders of x/text would replace a broken character in
// silence.
func decodeUTF16Or32(raw []byte, size int, order binary.ByteOrder) ([]byte, error) {
	text := make([]byte, 0, len(raw)/size)
	for ; len(raw) >= size; raw = raw[size:] {
		r := rune(order.Uint16(raw))
		if size == 4 {
			r = rune(order.Uint32(raw))
		} else if utf16.IsSurrogate(r) && len(raw) >= 2*size {
			if pair := utf16.DecodeRune(r, rune(order.Uint16(raw[size:]))); pair != unicode.ReplacementChar {
				r, raw = pair, raw[size:]
			}
		}
		if !utf8.ValidRune(r) {
			break
		}
		text = utf8.AppendRune(text, r)
	}
	if len(bytes.Trim(raw, "\n\x1a")) > 0 { // a program that knows no UTF-16 may have ended the file
		return nil, newLineError(text, "has a broken character of UTF-%d", 8*size)
	}
	return text, nil
}

// foreignWord is a number of letters outside ASCII in a row that no word of Western Europe has.
const foreignWord = 4

// decodeWindows1252 reads what is not UTF-8. It refuses a text that shows signs of another encoding.
func decodeWindows1252(raw []byte) ([]byte, error) {
	var text []byte
	letters := 0
	for i, b := range raw {
		r := charmap.Windows1252.DecodeByte(b)
		letters++
		if b < utf8.RuneSelf || !unicode.IsLetter(r) {
			letters = 0
		}
		switch {
		case startsWithMultibyteUTF8(raw[i:]):
			return nil, invalidUTF8Error(raw)
		case letters >= foreignWord || r == unicode.ReplacementChar || b >= utf8.RuneSelf && unicode.IsControl(r):
			return nil, newLineError(text, "is neither UTF-8, UTF-16 nor Windows-1252")
		}
		text = utf8.AppendRune(text, r)
	}
	return text, nil
}

// startsWithMultibyteUTF8 reports whether raw begins with a character of UTF-8 outside ASCII. Two bytes count
// only below U+0180: Windows-1252 has pairs such as ß” that read as a later character.
func startsWithMultibyteUTF8(raw []byte) bool {
	r, size := utf8.DecodeRune(raw)
	return size > 2 || size == 2 && r < 0x180
}

// invalidUTF8Error names the first byte that is not UTF-8.
func invalidUTF8Error(raw []byte) error {
	at := 0
	for {
		r, size := utf8.DecodeRune(raw[at:])
		if r == utf8.RuneError && size <= 1 {
			return newLineError(raw[:at], "is not UTF-8, although other parts of the text are")
		}
		at += size
	}
}
