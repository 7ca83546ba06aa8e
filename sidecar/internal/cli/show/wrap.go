package show

import (
	"strings"
	"unicode"

	eastasian "golang.org/x/text/width"

	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// commandStart begins the commands in our messages.
const commandStart = "forgeyard "

// measureWidth returns how many columns of a terminal the text takes.
func measureWidth(text string) int {
	const emojiSelector = '\ufe0f' // it makes the symbol before it wide
	columns := 0
	for _, r := range text {
		kind := eastasian.LookupRune(r).Kind()
		switch {
		case r == emojiSelector:
			columns++
		case unicode.In(r, unicode.Mn, unicode.Me):
		case kind == eastasian.EastAsianWide || kind == eastasian.EastAsianFullwidth:
			columns += 2
		default:
			columns++
		}
	}
	return columns
}

// splitPieces returns the parts of a text between which a line may break, each with the spaces after it. A
// command is one piece, so that it can be copied. It stands between backticks, or after a colon at the end.
func splitPieces(text string) []string {
	var pieces []string
	for text != "" {
		followsColon := len(pieces) > 0 && strings.HasSuffix(pieces[len(pieces)-1], ": ")
		if followsColon && isOneCommand(text) {
			return append(pieces, text)
		}
		start := 0
		if strings.HasPrefix(text, "`"+commandStart) {
			start = 1 + strings.Index(text[1:], "`") // 0 if it is not closed
		}
		_, rest, _ := strings.Cut(text[start:], " ")
		rest = strings.TrimLeft(rest, " ")
		pieces = append(pieces, text[:len(text)-len(rest)])
		text = rest
	}
	return pieces
}

// isOneCommand tells a command from a user's sentence that begins with our name: it has a flag or a scope, and
// no further command follows.
func isOneCommand(text string) bool {
	hasArgument := strings.Contains(text, " --") || strings.Contains(text, "/")
	return strings.HasPrefix(text, commandStart) && hasArgument && !strings.Contains(text, ": "+commandStart)
}

// wrapPieces returns prefix and the pieces as lines of at most this width. Further lines begin with indent spaces.
func wrapPieces(prefix string, pieces []string, indent, width int) []string {
	var out []string
	current := prefix
	for _, piece := range breakLongPieces(pieces, width-indent) {
		if measureWidth(current+strings.TrimRight(piece, " ")) > width {
			if strings.TrimSpace(current) != "" {
				out = append(out, strings.TrimRight(current, " "))
			}
			piece = safetext.Visible(piece) // at the start of a line, more texts are commands of a CI system
			room := width - measureWidth(strings.TrimRight(piece, " "))
			current = strings.Repeat(" ", min(indent, max(room, 1))) // users' text never begins a line
		}
		current += piece
	}
	return append(out, strings.TrimRight(current, " "))
}

// breakLongPieces splits each piece that is wider than a line before its wide characters, because their
// scripts have no spaces. Names and links have none of those.
func breakLongPieces(pieces []string, width int) []string {
	var out []string
	for _, piece := range pieces {
		start := 0
		if measureWidth(piece) > width && !strings.HasPrefix(piece, commandStart) {
			for i, r := range piece {
				if i > 0 && measureWidth(string(r)) > 1 {
					out = append(out, piece[start:i])
					start = i
				}
			}
		}
		out = append(out, piece[start:])
	}
	return out
}
