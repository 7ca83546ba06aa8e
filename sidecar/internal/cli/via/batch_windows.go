package via

import (
	"fmt"
	"path/filepath"
	"strings"
	"unicode"
	"unicode/utf16"
)

// Windows runs a batch file through cmd.exe, whose quoting differs from that of other programs:
// https://learn.microsoft.com/windows-server/administration/windows-commands/cmd

const (
	// batchShell has no AutoRun commands, expands no "!", and removes only the outer quotes of its line.
	batchShell = "cmd.exe /d /e:on /v:off /s /c"
	// maxBatchLine is the longest line of cmd.exe, in UTF-16 code units.
	maxBatchLine = 8191
)

// batchArgumentError refuses a word that a batch file would not get as it was typed.
type batchArgumentError struct{ file, problem string }

func (e *batchArgumentError) Error() string {
	return fmt.Sprintf("%s is a batch file, and cmd.exe cannot pass on %s; the command was not started. "+
		"Put the value into an environment variable, or call the program behind the batch file", e.file, e.problem)
}

func isBatchFile(path string) bool {
	extension := strings.ToLower(filepath.Ext(path))
	return extension == ".bat" || extension == ".cmd"
}

// buildBatchLine returns the command line that starts a batch file. Errors: *batchArgumentError.
func buildBatchLine(path string, args []string) (string, error) {
	var words []string
	for i, word := range append([]string{path}, args...) {
		needsQuotes := i == 0 || word == "" || strings.ContainsFunc(word, isSpecialToCmd)
		switch {
		case strings.ContainsAny(word, "\"%\r\n"):
			return "", &batchArgumentError{path, fmt.Sprintf("%q, which has a quote, a percent sign or a line break", word)}
		case needsQuotes && strings.HasSuffix(word, `\`): // the program behind the batch file would read \" as a quote
			return "", &batchArgumentError{path, fmt.Sprintf("%q, which needs quotes and ends with a backslash", word)}
		case needsQuotes:
			word = `"` + word + `"`
		}
		words = append(words, word)
	}
	line := batchShell + ` "` + strings.Join(words, " ") + `"`
	if len(utf16.Encode([]rune(line))) > maxBatchLine {
		return "", &batchArgumentError{path, fmt.Sprintf("more than %d characters", maxBatchLine)}
	}
	return line, nil
}

func isSpecialToCmd(r rune) bool {
	isPlain := unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune(`#$*+-./:?@\_`, r)
	return !isPlain
}
