package referencetest

import (
	"fmt"
	"strings"
	"unicode"
)

// escapeMarkdown keeps the code spans of a text, and makes the rest literal, also in a table.
func escapeMarkdown(text string) string {
	parts := strings.Split(text, "`")
	for i := 0; i < len(parts); i += 2 {
		parts[i] = strings.NewReplacer(`\`, `\\`, "*", `\*`, "<", `\<`, "[", `\[`).Replace(parts[i])
	}
	return strings.NewReplacer("|", `\|`, "\n", " ").Replace(strings.Join(parts, "`"))
}

// escapeRoff makes a text literal, so that flags and examples can be pasted from a man page.
func escapeRoff(text string) string {
	var out strings.Builder
	last := '\n'
	for _, r := range strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, `"`, `\(dq`, "~", `\(ti`, "^", `\(ha`).Replace(text) {
		switch {
		case r == '.' && last == '\n':
			out.WriteString(`\&.`)
		case r > unicode.MaxASCII:
			fmt.Fprintf(&out, `\[u%04X]`, r)
		default:
			out.WriteRune(r)
		}
		last = r
	}
	return out.String()
}

// formatRoffParagraphs formats a help text. A paragraph with an indented line keeps its layout.
func formatRoffParagraphs(text string) string {
	var out strings.Builder
	for paragraph := range strings.SplitSeq(strings.Trim(text, "\n"), "\n\n") {
		if strings.Contains("\n"+paragraph, "\n ") {
			fmt.Fprintf(&out, ".PP\n.nf\n%s\n.fi\n", escapeRoff(paragraph))
		} else if paragraph != "" {
			fmt.Fprintf(&out, ".PP\n%s\n", escapeRoff(paragraph))
		}
	}
	return out.String()
}
