package dashboard

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
)

// export is a table that a page offers as JSON and as CSV, with the same names and values.
type export struct {
	Name    string // of the file, and of the rows in JSON
	Columns []string
	Rows    [][]any        // of texts, numbers and lists of texts
	About   map[string]any // more members for JSON
}

// wantsExport reports whether the address asks for a file, and not for the page.
func (r *request) wantsExport() bool { return r.Value("as") == "csv" || r.Value("as") == "json" }

func (e export) toView(r *request) view {
	if r.Value("as") == "json" {
		return view{File: &file{Type: "application/json", Write: e.writeJSON}}
	}
	return view{File: &file{Type: "text/csv; charset=utf-8", Name: e.Name + ".csv", Write: e.writeCSV}}
}

func (e export) writeJSON(w io.Writer) error {
	objects := make([]map[string]any, len(e.Rows))
	for i, row := range e.Rows {
		objects[i] = map[string]any{}
		for j, value := range row {
			objects[i][e.Columns[j]] = value
		}
	}
	document := map[string]any{e.Name: objects}
	for name, value := range e.About {
		document[name] = value
	}
	return json.NewEncoder(w).Encode(document)
}

func (e export) writeCSV(w io.Writer) error {
	records := [][]string{e.Columns}
	for _, row := range e.Rows {
		record := make([]string, len(row))
		for i, value := range row {
			record[i] = formatCSVValue(value)
		}
		records = append(records, record)
	}
	return writeEscapedCSV(w, records)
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
