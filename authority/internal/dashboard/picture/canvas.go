package picture

import (
	"fmt"
	"html/template"
	"strings"
	"unicode/utf8"

	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// charWidth is the width of one character of a label, in percent of a picture that is 760 px wide.
const charWidth = 100 * 6.2 / 760

// Canvas is one picture of the full width. x and width are in percent, y and height in pixels
// from its middle line.
type Canvas struct {
	height      int
	back, front strings.Builder
}

// New returns an empty picture.
func New(height int) *Canvas { return &Canvas{height: height} }

// Rule draws a line from top to bottom, behind everything else.
func (c *Canvas) Rule(class string, x float64) *Canvas {
	fmt.Fprintf(&c.back, `<line class="%s" x1="%.2f%%" x2="%.2[2]f%%" y1="0" y2="100%%"/>`, class, x)
	return c
}

// Box draws a rectangle. It is wide enough to be seen, however short it is.
func (c *Canvas) Box(class string, from, to float64, y, height int) *Canvas {
	const least = 0.3
	width := max(to-from, least)
	fmt.Fprintf(&c.front, `<rect class="%s" x="%.2f%%" y="%d" width="%.2f%%" height="%d"/>`, class, min(from, 100-width), y, width, height)
	return c
}

// Bar draws a rectangle on the middle line, with its label if that fits.
func (c *Canvas) Bar(class string, from, to float64, label string) *Canvas {
	label = safetext.Visible(label)
	if label == "" || float64(utf8.RuneCountInString(label)+2)*charWidth > to-from {
		return c.Box(class, from, to, -11, 22)
	}
	fmt.Fprintf(&c.front, `<svg class="%s" x="%.2f%%" y="-11" width="%.2f%%" height="22"><rect width="100%%" height="100%%"/><text x="5" y="15">%s</text></svg>`,
		class, from, to-from, template.HTMLEscapeString(label))
	return c
}

// Post marks a new epoch.
func (c *Canvas) Post(x float64) *Canvas {
	fmt.Fprintf(&c.front, `<line class="post" x1="%.2f%%" x2="%.2[1]f%%" y1="-15" y2="15"/>`, x)
	return c
}

// Text writes a label. anchor is start, middle or end.
func (c *Canvas) Text(x float64, y int, anchor, label string) *Canvas {
	fmt.Fprintf(&c.front, `<text x="%.2f%%" y="%d" text-anchor="%s">%s</text>`, x, y, anchor, template.HTMLEscapeString(safetext.Visible(label)))
	return c
}

// HTML returns the picture.
func (c *Canvas) HTML() template.HTML {
	return template.HTML(fmt.Sprintf(`<svg width="100%%" height="%d" fill="none" stroke="none" aria-hidden="true">%s<svg y="50%%" overflow="visible" class="mid">%s</svg></svg>`,
		c.height, c.back.String(), c.front.String()))
}
