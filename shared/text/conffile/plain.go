package conffile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/shared/text/lazyregexp"
	"github.com/forgeyard/concurrency/shared/text/textfile"
)

// PlainYAML returns a YAML file as its author saw it, in the form that a parser reads: in UTF-8,
// with the spaces, dashes and quotes of YAML in the place of typographic ones, and indented with
// spaces. Every line keeps its number. It fails if that needs a guess.
func PlainYAML(raw []byte) ([]byte, error) {
	text, err := textfile.Text(raw)
	if err != nil {
		return nil, err
	}
	if bytes.ContainsFunc(text, func(r rune) bool { return r > '~' }) {
		text = []byte(normalizeTypography(string(text)))
	}
	return replaceIndentTabs(text)
}

var tabIndent = lazyregexp.New(`(?m)^[ \t-]*\t`)

// replaceIndentTabs replaces tabs that indent, which YAML forbids. The editor may have shown a tab 2, 4 or
// 8 columns wide, so all widths that give valid YAML must give the same.
func replaceIndentTabs(text []byte) ([]byte, error) {
	first := tabIndent().FindIndex(text)
	if first == nil {
		return text, nil
	}
	if _, valid := decodeAllDocuments(text); valid {
		return text, nil
	}
	line := 1 + bytes.Count(text[:first[0]], []byte("\n"))
	var chosen []byte
	var meaning []any
	for _, width := range []int{2, 4, 8} {
		spaced := expandIndentTabs(text, width)
		switch tree, valid := decodeAllDocuments(spaced); {
		case !valid:
		case chosen == nil:
			chosen, meaning = spaced, tree
		case !reflect.DeepEqual(tree, meaning):
			return nil, fmt.Errorf("line %d is indented with a tab, whose width is not clear: use spaces", line)
		}
	}
	if chosen != nil {
		return chosen, nil
	}
	chosen = expandIndentTabs(text, 2)
	if _, err := parseSingleDocument(chosen); err != nil {
		return nil, fmt.Errorf("%w (line %d is indented with a tab: use spaces)", err, line)
	}
	return chosen, nil // what is wrong with it is not its syntax
}

func decodeAllDocuments(text []byte) (documents []any, valid bool) {
	for d := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if err := d.Decode(&document); err != nil {
			return documents, errors.Is(err, io.EOF)
		}
		var tree any
		if decodeDocument(&document, &tree) != nil {
			return documents, false
		}
		documents = append(documents, tree)
	}
}

func expandIndentTabs(text []byte, width int) []byte {
	return tabIndent().ReplaceAllFunc(text, func(indent []byte) (out []byte) {
		for _, c := range indent {
			if c == '\t' {
				out = append(out, strings.Repeat(" ", width-len(out)%width)...)
			} else {
				out = append(out, c)
			}
		}
		return out
	})
}
