package show

import (
	"slices"
	"strings"
)

const (
	// gap separates two columns.
	gap = "  "
	// belowIndent begins the lines below a row.
	belowIndent = "    "
	// maxNarrowColumn is the width above which a column holds sentences, links or long names.
	maxNarrowColumn = 36
	// minRankedColumns is how many columns a ranked table has at any width.
	minRankedColumns = 2
)

// fitLines returns the lines as the text for a terminal of this width.
func fitLines(lines []line, width int) string {
	var out []string
	for len(lines) > 0 {
		n := countRows(lines)
		switch {
		case n == 0:
			out = append(out, lines[0].text)
			n = 1
		case lines[0].ranking != nil:
			out = append(out, fitRankedTable(lines[:n], width)...)
		case lines[0].isHeader:
			out = append(out, fitTable(lines[:n], width)...)
		default:
			out = append(out, fitValues(lines[:n], width)...)
		}
		lines = lines[n:]
	}
	if len(out) == 0 {
		return ""
	}
	return strings.Join(out, "\n") + "\n"
}

// countRows returns how many of the first lines are one table.
func countRows(lines []line) int {
	for i, l := range lines {
		beginsNextTable := i > 0 && l.isHeader
		if l.cells == nil || beginsNextTable {
			return i
		}
	}
	return len(lines)
}

// fitTable lays out a header and its rows. A column that does not fit stands below each row, with its title.
func fitTable(rows []line, width int) []string {
	titles := rows[0].cells
	widths := measureColumns(rows)
	kept := chooseColumns(rows, widths, width)
	out := []string{alignCells(titles, kept, widths)}
	for _, row := range rows[1:] {
		out = append(out, wrapLastColumn(row.cells, kept, widths, width)...)
		var moved []string
		for i, cell := range row.cells {
			if cell != emptyCell && !slices.Contains(kept, i) {
				moved = append(moved, strings.ToLower(titles[i])+": "+cell)
			}
		}
		out = append(out, packBelow(moved, width)...)
		for _, job := range row.jobs {
			out = append(out, packBelow([]string{"job: " + job}, width)...)
		}
	}
	return out
}

// fitRankedTable lays out a table with the columns that fit, and names the others in a last line.
func fitRankedTable(rows []line, width int) []string {
	widths := measureColumns(rows)
	ranked := sortColumnsByRank(rows[0])
	kept := slices.Clone(ranked[:minRankedColumns])
	isTooWide := sumWidths(ranked, widths) > width
	var omitted []string
	for _, column := range ranked[minRankedColumns:] {
		switch {
		case isTooWide && isEmptyColumn(rows[1:], column):
		case sumWidths(kept, widths)+len(gap)+widths[column] <= width:
			kept = append(kept, column)
		default:
			omitted = append(omitted, strings.ToLower(rows[0].cells[column]))
		}
	}
	out := fitTable(selectColumns(rows, kept), width)
	if len(omitted) == 0 {
		return out
	}
	note := "(add `| cat` for: " + strings.Join(omitted, ", ") + ")"
	return append(out, wrapPieces("", splitPieces(note), 1, width)...)
}

// sortColumnsByRank returns the ranked columns of a header, and then the others.
func sortColumnsByRank(header line) []int {
	var columns []int
	for _, title := range slices.Concat(header.ranking, header.cells) {
		column := slices.Index(header.cells, title)
		if !slices.Contains(columns, column) {
			columns = append(columns, column)
		}
	}
	return columns
}

// selectColumns returns rows that have only these columns, in this order.
func selectColumns(rows []line, columns []int) []line {
	out := make([]line, len(rows))
	for i, row := range rows {
		for _, column := range columns {
			cell := emptyCell
			if column < len(row.cells) {
				cell = row.cells[column]
			}
			out[i].cells = append(out[i].cells, cell)
		}
	}
	return out
}

// wrapLastColumn aligns the cells of these columns. The last one continues below itself if it is too wide.
func wrapLastColumn(cells []string, columns, widths []int, width int) []string {
	aligned := alignCells(cells, columns, widths)
	if measureWidth(aligned) <= width {
		return []string{aligned}
	}
	last := len(columns) - 1
	if last == 0 {
		return wrapPieces("", splitPieces(aligned), len(belowIndent), width)
	}
	indent := sumWidths(columns[:last], widths) + len(gap)
	before := padToWidth(alignCells(cells, columns[:last], widths), indent)
	return wrapPieces(before, splitPieces(cells[columns[last]]), indent, width)
}

// chooseColumns returns the columns that stay in the row. All stay if the last one has room to wrap. Otherwise
// those without a value leave first, then the wide ones, and then the last ones. The first one always stays.
func chooseColumns(rows []line, widths []int, width int) []int {
	var kept []int
	for i := range widths {
		kept = append(kept, i)
	}
	roomOfLast := width - sumWidths(kept[:len(kept)-1], widths) - len(gap)
	if sumWidths(kept, widths) <= width || roomOfLast > maxNarrowColumn {
		return kept
	}
	if len(rows) > 1 {
		kept = slices.DeleteFunc(kept, func(i int) bool { return i > 0 && isEmptyColumn(rows[1:], i) })
	}
	for len(kept) > 1 && sumWidths(kept, widths) > width {
		leaves := slices.MaxFunc(kept[1:], func(a, b int) int { return widths[a] - widths[b] })
		if widths[leaves] <= maxNarrowColumn {
			leaves = kept[len(kept)-1]
		}
		kept = slices.DeleteFunc(kept, func(i int) bool { return i == leaves })
	}
	return kept
}

func isEmptyColumn(rows []line, column int) bool {
	return !slices.ContainsFunc(rows, func(row line) bool { return column < len(row.cells) && row.cells[column] != emptyCell })
}

func measureColumns(rows []line) []int {
	var widths []int
	for _, row := range rows {
		for i, cell := range row.cells {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], measureWidth(cell))
		}
	}
	return widths
}

func sumWidths(columns, widths []int) int {
	sum := len(gap) * (len(columns) - 1)
	for _, i := range columns {
		sum += widths[i]
	}
	return sum
}

// alignCells returns the cells of these columns as one line.
func alignCells(cells []string, columns, widths []int) string {
	var text strings.Builder
	for _, i := range columns {
		if i < len(cells) {
			text.WriteString(padToWidth(cells[i], widths[i]) + gap)
		}
	}
	return strings.TrimRight(text.String(), " ")
}

func padToWidth(text string, width int) string {
	return text + strings.Repeat(" ", width-measureWidth(text))
}

// packBelow returns the lines below a row. Short texts share a line, and a long one has lines of its own.
func packBelow(texts []string, width int) []string {
	const separator = "   "
	var out []string
	mayShare := false
	for _, text := range texts {
		if mayShare && measureWidth(out[len(out)-1]+separator+text) <= width {
			out[len(out)-1] += separator + text
			continue
		}
		lines := wrapPieces(belowIndent, splitPieces(text), len(belowIndent+gap), width)
		out = append(out, lines...)
		mayShare = len(lines) == 1
	}
	return out
}

// fitValues lays out rows that have a name and its values. Values that do not fit continue below the first one.
func fitValues(rows []line, width int) []string {
	var padded []line // as in a pipe, the last cell of a row widens no column
	for _, row := range rows {
		padded = append(padded, line{cells: row.cells[:max(len(row.cells)-1, 1)]})
	}
	widths := measureColumns(padded)
	var out []string
	for _, row := range rows {
		last := len(row.cells) - 1
		aligned := ""
		for i, cell := range row.cells[:last] {
			aligned += padToWidth(cell, widths[i]) + gap
		}
		aligned += row.cells[last]
		values := splitPieces(strings.Join(row.cells[1:], gap))
		switch {
		case measureWidth(aligned) <= width:
			out = append(out, aligned)
		case widths[0] <= maxNarrowColumn:
			out = append(out, wrapPieces(padToWidth(row.cells[0], widths[0])+gap, values, widths[0]+len(gap), width)...)
		default:
			out = append(out, row.cells[0])
			out = append(out, wrapPieces(belowIndent, values, len(belowIndent), width)...)
		}
	}
	return out
}
