package conffile

import (
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/shared/text/lazyregexp"
)

var (
	// codeFence matches a line that a Markdown page has around an example.
	codeFence = lazyregexp.New("(?m)^ *```")
	// reserved matches a value without quotes that begins with a sign of YAML: a pattern, not an alias.
	reserved = lazyregexp.New("(?m)^(?:[^#\"'\n]*?(?:: +|- +|[\\[,] *))(\\*(?:[^\\w\n]|$)|[@`%])")
)

// AddSyntaxErrorHint adds the cause to an error of syntax, where the YAML library names neither it
// nor the line.
func AddSyntaxErrorHint(err error, text []byte) error {
	line := func(offset int) int { return 1 + strings.Count(string(text[:offset]), "\n") }
	if at := codeFence().FindIndex(text); at != nil {
		return fmt.Errorf("line %d has the ``` of a Markdown page: remove it: %w", line(at[0]), err)
	}
	if at := reserved().FindSubmatchIndex(text); at != nil {
		return fmt.Errorf("line %d has a value that begins with %c: put it in quotes: %w", line(at[2]), text[at[2]], err)
	}
	return err
}
