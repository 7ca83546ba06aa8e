package textfile

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"regexp"
	"unicode"
	"unicode/utf8"
)

// boundary matches the first and the last line of a block, also with typographic dashes.
var boundary = regexp.MustCompile(`(?m)^\p{Pd}+ ?((?:BEGIN|END) [A-Z0-9 ]*[A-Z0-9]) ?\p{Pd}+$`)

// PEM returns a file of certificates or keys in the form that encoding/pem reads. It never fails:
// the blocks are ASCII, so the encoding of the text between them does not matter.
func PEM(raw []byte) []byte {
	text, err := Text(raw)
	if err != nil {
		text, _ = Text(bytes.Map(dropNonASCII, raw)) // it is UTF-8 without zero bytes now
	}
	lines := bytes.Split(bytes.Map(normalizeSpace, text), []byte("\n"))
	for i, line := range lines {
		lines[i] = bytes.TrimSpace(line)
	}
	return boundary.ReplaceAll(bytes.Join(lines, []byte("\n")), []byte("-----$1-----"))
}

func dropNonASCII(r rune) rune {
	if r == 0 || r > '~' {
		return -1
	}
	return r
}

// normalizeSpace maps the spaces of typesetting to U+0020, and drops those without width.
func normalizeSpace(r rune) rune {
	switch {
	case r == '\u200b' || r == '\u2060' || r == '\ufeff':
		return -1
	case unicode.Is(unicode.Zs, r):
		return ' '
	}
	return r
}

// ReadPEM returns PEM of a file. It fails if no block of it can be read, and names the file.
func ReadPEM(path string) ([]byte, error) {
	raw, err := readLimited(path)
	if err != nil {
		return nil, err
	}
	text := PEM(raw)
	if block, _ := pem.Decode(text); block != nil {
		return text, nil
	}
	if before, _, ok := bytes.Cut(text, []byte("-----BEGIN")); ok {
		return nil, fmt.Errorf("%s: the PEM block in line %d is damaged: it must be a line -----BEGIN, lines of base64, and a line -----END",
			path, 1+bytes.Count(before, []byte("\n")))
	}
	if bytes.HasPrefix(raw, []byte{0x30}) && !utf8.Valid(raw) { // a sequence of ASN.1
		return nil, fmt.Errorf("%s: is binary, DER or PKCS #12, and must be PEM: convert it with `openssl x509 -inform der` or `openssl pkcs12`", path)
	}
	return nil, fmt.Errorf("%s: has no line that begins with -----BEGIN: must be PEM", path)
}
