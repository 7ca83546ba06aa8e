package referencetest

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// keyTable lists the keys of a file, or those of each entry of a list in it.
type keyTable struct {
	Paths []string // of the lists with such entries; none for the file
	Rows  []keyRow
	entry reflect.Type
}

type keyRow struct{ Path, Type, Default, Meaning string }

// fileTables are the tables of one file.
type fileTables struct {
	tables  []*keyTable
	omitted []string // sections whose keys another table lists
}

func buildTables(file *key, omitted ...string) []*keyTable {
	f := &fileTables{tables: []*keyTable{{}}, omitted: omitted}
	f.addRows(f.tables[0], file, "")
	return f.tables
}

func (f *fileTables) addRows(table *keyTable, section *key, prefix string) {
	for _, k := range section.keys {
		path := prefix + k.name
		row := keyRow{Path: path, Type: k.describeType(), Default: k.describeDefault(), Meaning: k.meaning}
		fullPath := path
		if len(table.Paths) > 0 {
			fullPath = table.Paths[0] + "." + path
		}
		isOmitted := slices.Contains(f.omitted, fullPath)
		// In the table of a file, a section only groups the keys that follow, and their paths show that.
		onlyGroupsKeys := len(table.Paths) == 0 && k.kind == typeSection && !isOmitted
		if !onlyGroupsKeys {
			table.Rows = append(table.Rows, row)
		}
		switch {
		case isOmitted:
		case k.kind == typeSection:
			f.addRows(table, k, path+".")
		case k.element != nil && k.element.kind == typeSection:
			f.addEntryTable(k.element, fullPath+map[string]string{typeList: "[]", typeMap: ".*"}[k.kind])
		}
	}
}

// addEntryTable adds a table, or the path to the table that has these keys already.
func (f *fileTables) addEntryTable(entry *key, path string) {
	table := &keyTable{Paths: []string{path}, entry: entry.goType}
	if i := slices.IndexFunc(f.tables, func(t *keyTable) bool { return t.entry == entry.goType }); i >= 0 {
		f.tables[i].Paths = append(f.tables[i].Paths, path)
	} else {
		f.tables = append(f.tables, table)
	}
	f.addRows(table, entry, "") // in both cases, for the paths of the lists in it
}

func (k *key) describeType() string {
	switch {
	case len(k.values) > 0:
		return "`" + strings.Join(k.values, "`, `") + "`"
	case k.element != nil && len(k.element.values) > 0:
		return k.kind + " of " + k.element.describeType()
	case k.element != nil:
		return k.kind + " of " + k.element.describeType() + "s"
	}
	return k.kind
}

func (k *key) describeDefault() string {
	if value := k.plainDefault(); value != nil {
		return fmt.Sprintf("`%v`", value)
	}
	return cmp.Or(k.defaultText, map[string]string{typeBoolean: "`false`"}[k.kind])
}
