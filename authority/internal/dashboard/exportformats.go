package dashboard

import (
	"bufio"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// visitRows calls visit for each row, until it or a read fails.
func (e export) visitRows(visit func(row []any) error) error {
	for rows := e.Rows; len(rows) > 0; {
		for _, row := range rows {
			if err := visit(row); err != nil {
				return err
			}
		}
		if e.ReadMore == nil {
			break
		}
		more, err := e.ReadMore()
		if err != nil {
			return err
		}
		rows = more
	}
	return nil
}

// writeJSON writes one object, with its members in the order of their names.
func (e export) writeJSON(w io.Writer) error {
	out := bufio.NewWriter(w) // it keeps its first error
	names := append(slices.Collect(maps.Keys(e.About)), e.Name)
	slices.Sort(names)
	separator := "{"
	for _, name := range names {
		fmt.Fprintf(out, "%s%q:", separator, name)
		separator = ","
		if err := e.writeJSONMember(out, name); err != nil {
			return err
		}
	}
	fmt.Fprint(out, "}\n")
	return out.Flush()
}

func (e export) writeJSONMember(out *bufio.Writer, name string) error {
	if name != e.Name {
		return writeJSONValue(out, e.About[name])
	}
	fmt.Fprint(out, "[")
	separator := ""
	err := e.visitRows(func(row []any) error {
		object := map[string]any{}
		for i, value := range row {
			object[e.Columns[i]] = value
		}
		fmt.Fprint(out, separator)
		separator = ","
		return writeJSONValue(out, object)
	})
	if err != nil {
		return err
	}
	return out.WriteByte(']')
}

func writeJSONValue(w io.Writer, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	_, err = w.Write(text)
	return err
}

// writeCSV writes the table for a spreadsheet.
func (e export) writeCSV(w io.Writer) error {
	if _, err := io.WriteString(w, "\uFEFF"); err != nil { // without the mark, Excel does not read UTF-8
		return err
	}
	out := csv.NewWriter(w)
	if err := out.Write(e.Columns); err != nil {
		return err
	}
	err := e.visitRows(func(row []any) error {
		record := make([]string, len(row))
		for i, value := range row {
			record[i] = escapeCSVCell(formatCSVValue(value))
		}
		return out.Write(record)
	})
	out.Flush()
	if err != nil {
		return err
	}
	return out.Error()
}

func formatCSVValue(value any) string {
	switch v := value.(type) {
	case []string:
		return strings.Join(v, ", ")
	case float64:
		return fmt.Sprintf("%.3f", v)
	}
	return fmt.Sprint(value)
}

// escapeCSVCell keeps a spreadsheet from running a text as a formula (OWASP, "CSV Injection"). It also escapes
// semicolons, like tabs: an import that splits at those ignores the quotes around a cell.
func escapeCSVCell(text string) string {
	text = strings.ReplaceAll(safetext.Visible(text), ";", `\x3b`)
	first, _ := utf8.DecodeRuneInString(strings.TrimSpace(text)) // an import may trim the cell
	if strings.ContainsRune("=+-@＝＋－＠", first) {
		return "'" + text
	}
	return text
}
