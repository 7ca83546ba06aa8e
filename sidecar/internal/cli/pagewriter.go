package cli

import (
	"bytes"
	"io"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// pageWriter prints the pages of a list as App.Print would print all of them in one response.
type pageWriter[R Page] interface {
	writePage(page R) error
	// writeEnd writes what follows the rows. first is the first page, with the total of the list.
	writeEnd(first R) error
}

// tableWriter is the pageWriter for a table in a pipe.
type tableWriter[R Page] struct {
	out    io.Writer
	table  func(*show.Grid, R)
	stream show.TableStream
}

func (w *tableWriter[R]) writePage(page R) error {
	g := &show.Grid{HasMoreRows: page.GetNextPageToken() != ""}
	w.table(g, page)
	return w.stream.WritePart(w.out, g)
}

func (w *tableWriter[R]) writeEnd(R) error { return w.stream.WriteNotes(w.out) }

// documentWriter is the pageWriter for JSON and YAML. It formats each page as a document of its own, and
// writes the part of it that is due.
type documentWriter[R Page] struct {
	app     *App
	hasRows bool // some were written
}

func (w *documentWriter[R]) writePage(page R) error {
	if Empty(page) {
		return nil
	}
	d, err := w.formatPage(page)
	if err != nil {
		return err
	}
	before := d.head
	if w.hasRows && w.app.Output == jsonFormat {
		before = ",\n"
	} else if w.hasRows {
		before = "\n"
	}
	w.hasRows = true
	_, err = io.WriteString(w.app.Out, before+d.rows)
	return err
}

func (w *documentWriter[R]) writeEnd(first R) error {
	if !w.hasRows {
		return w.app.Print(first, nil)
	}
	rowsOf(first).Truncate(1)
	d, err := w.formatPage(first)
	if err != nil {
		return err
	}
	_, err = io.WriteString(w.app.Out, d.tail)
	return err
}

// document is the text of a page in three parts. The line break after the last row belongs to the tail.
type document struct{ head, rows, tail string }

// formatPage formats a page with rows as if it were the last one.
func (w *documentWriter[R]) formatPage(page R) (document, error) {
	last := proto.CloneOf(page)
	setProtoField(last, "next_page_token", "")
	var text bytes.Buffer
	printer := App{Out: &text, Output: w.app.Output}
	if err := printer.Print(last, nil); err != nil {
		return document{}, err
	}
	return splitDocument(text.String()), nil
}

// splitDocument finds the rows by their indentation. In both formats they alone have four spaces or more.
func splitDocument(text string) document {
	lines := strings.SplitAfter(text, "\n")
	isOfRow := func(line string) bool { return strings.HasPrefix(line, "    ") }
	begin := slices.IndexFunc(lines, isOfRow)
	end := len(lines)
	for !isOfRow(lines[end-1]) {
		end--
	}
	return document{
		head: strings.Join(lines[:begin], ""),
		rows: strings.TrimSuffix(strings.Join(lines[begin:end], ""), "\n"),
		tail: "\n" + strings.Join(lines[end:], ""),
	}
}

// isTotalBeforeRows reports whether a format has the total of a list before its rows. YAML sorts its keys.
func isTotalBeforeRows(format string, list Page) bool {
	return format == yamlFormat && rowsField(list).Name() > "total"
}
