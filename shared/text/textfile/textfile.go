package textfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
)

// Error says which line of a text cannot be read.
type Error struct {
	Line  int
	Found string
}

func (e *Error) Error() string {
	return fmt.Sprintf("line %d %s: save it as UTF-8", e.Line, e.Found)
}

// newLineError returns the error of the line in which the readable text ends.
func newLineError(readable []byte, found string) *Error {
	return &Error{Line: 1 + strings.Count(lineEnds.Replace(string(readable)), "\n"), Found: found}
}

// maxFileSize bounds the memory that parsing a file can take.
const maxFileSize = 16 << 20

// readLimited reads no further than the limit, so that a pipe or device without an end is rejected too.
func readLimited(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, maxFileSize+1))
	if len(raw) > maxFileSize {
		return nil, fmt.Errorf("%s: is larger than the limit of %d MiB; check that it is the right file", path, maxFileSize>>20)
	}
	return raw, err
}

// Read returns the text of a file of at most 16 MiB, as Text does. Its errors name the file.
func Read(path string) ([]byte, error) {
	raw, err := readLimited(path)
	if err != nil {
		return nil, err
	}
	text, err := Text(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// lineEnds has CR CR LF, which a program writes that converts line ends a second time.
var lineEnds = strings.NewReplacer("\r\r\n", "\n", "\r\n", "\n", "\r", "\n")

// Text is Decode, and ends every line with LF. It also removes what joining files leaves behind: a
// byte-order mark at the start of a line, and the Ctrl-Z with which `copy` of Windows ends a file.
func Text(raw []byte) ([]byte, error) {
	text, err := Decode(raw)
	if err != nil {
		return nil, err
	}
	lines := lineEnds.Replace(string(bytes.TrimSuffix(text, []byte("\x1a"))))
	return []byte(strings.ReplaceAll(lines, "\n"+byteOrderMark, "\n")), nil
}
