package conffile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/forgeyard/concurrency/shared/text/lazyregexp"
	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/shared/text/usertext"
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
	text = strings.TrimFunc(text, usertext.IsBlank)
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

// hiddenSecret replaces a secret that was written instead of the name of its file.
const hiddenSecret = "<hidden, because it looks like a secret: save it in a file, and name that file here>"

var (
	secretFileKey = lazyregexp.New(`^key$|_key$|(key|secret|token)_file$`)
	tokenText     = lazyregexp.New(`^[\w.~+=-]{24,}$`)
	fileExtension = lazyregexp.New(`\.[a-z]{1,5}$`)
)

// hideMisplacedSecrets keeps a secret out of the errors that name a missing file. It rejects nothing, because
// a program may not need that file. dir is the directory of the configuration.
func hideMisplacedSecrets(value any, dir string) {
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			hideMisplacedSecrets(element, dir)
		}
	case map[string]any:
		for key, below := range value {
			hideMisplacedSecrets(below, dir)
			text, isText := below.(string)
			if isText && secretFileKey().MatchString(key) && looksLikeSecret(text) && !namesFile(text, dir) {
				value[key] = hiddenSecret
			}
		}
	}
}

// looksLikeSecret is true for a private key as PEM, and for a long word with a digit or a capital letter that
// has neither a directory nor an extension. It tells a secret from the name of a file. The rule of
// effect.MaskSecrets would also match names such as Deploy-2027-01-02.pem, whose file may appear later.
func looksLikeSecret(text string) bool {
	if strings.Contains(text, "PRIVATE KEY-----") {
		return true
	}
	hasMark := strings.ContainsAny(text, "0123456789") || text != strings.ToLower(text)
	return hasMark && tokenText().MatchString(text) && !fileExtension().MatchString(text)
}

// namesFile looks in the working directory and in dir.
func namesFile(name, dir string) bool {
	if _, err := os.Lstat(name); err == nil {
		return true
	}
	_, err := os.Lstat(filepath.Join(dir, name))
	return err == nil
}
