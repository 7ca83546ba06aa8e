package conffile

import (
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/shared/textfile"
	"github.com/forgeyard/concurrency/shared/typed"
)

// ReadSecret returns the one secret that a file holds, such as a token. It accepts
// what editors and shells add: every encoding of package textfile, spaces
// around the secret, and any line end. It refuses an empty file, several lines, and
// characters that cannot be sent as a token. The error names the file and never the
// secret.
func ReadSecret(path string) (string, error) {
	raw, err := textfile.Read(path)
	if err != nil {
		return "", err
	}
	return ParseSecret(path, string(raw))
}

// ParseSecret is ReadSecret for a text. Its errors begin with source.
func ParseSecret(source, text string) (string, error) {
	text = strings.TrimFunc(text, typed.IsBlank)
	if text == "" {
		return "", fmt.Errorf("%s: is empty: it must hold one secret", source)
	}
	for i, c := range text {
		switch {
		case c == '\n':
			return "", fmt.Errorf("%s: has several lines: it must hold one secret and nothing else", source)
		case c < ' ' || c > '~':
			return "", fmt.Errorf("%s: character %d is %U: a secret has only printable ASCII characters; save it again as plain text", source, i+1, c)
		}
	}
	return text, nil
}
