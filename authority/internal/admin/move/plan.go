package move

import (
	"errors"
	"fmt"
	"slices"
)

// Table is a table of the embedded store.
type Table struct {
	Name    string
	Columns []string
	Rows    int64
}

// Column is a column in Postgres.
type Column struct {
	Table, Name string
	Type        string // as format_type prints it
	NotNull     bool
}

// onlyInFile lists the columns that are not copied, as TABLE.COLUMN. They compare the file with its marker.
func onlyInFile() []string { return []string{"authority.incarnation", "authority.renewals"} }

// onlyInPostgres lists the columns that keep their default, or that Target.Finish sets.
func onlyInPostgres() []string {
	return []string{
		// The identity of the server, and its failovers.
		"authority.system_id", "authority.timeline", "authority.switchover", "authority.switchover_at",
		"authority.unsure_at", "authority.clock_steps", "authority.reclaims_in",
		// What replicas tell each other.
		"incarnation.commits", "incarnation.knows_sites", "incarnation.is_in", "incarnation.renewals",
		"incarnation.attended_at", "incarnation.membership", "incarnation.joins", "incarnation.check_in",
		"scope.revision",
		// The keys of tables with one row.
		"change_counter.one", "site_copies.one", "served_time.one",
	}
}

// placeInPostgres returns where a column of the file belongs.
func placeInPostgres(table, column string) (string, string) {
	if table == "authority" && column == "served_time" {
		return "served_time", "body"
	}
	return table, column
}

// tableCopy fills one table in Postgres. to has a column for each one of from.
type tableCopy struct {
	from Table
	to   []Column
}

// planCopies pairs the columns of both stores, in the order of tables. It fails if one has no partner.
func planCopies(tables []Table, columns []Column) ([]tableCopy, error) {
	var copies []tableCopy
	var problems []error
	unpaired := slices.Clone(columns)
	for _, t := range tables {
		for _, name := range t.Columns {
			if slices.Contains(onlyInFile(), t.Name+"."+name) {
				continue
			}
			toTable, toName := placeInPostgres(t.Name, name)
			i := slices.IndexFunc(unpaired, func(c Column) bool { return c.Table == toTable && c.Name == toName })
			if i < 0 {
				problems = append(problems, fmt.Errorf("only the file has %s.%s", t.Name, name))
				continue
			}
			copies = addColumn(copies, t, name, unpaired[i])
			unpaired = slices.Delete(unpaired, i, i+1)
		}
	}
	for _, c := range unpaired {
		if !slices.Contains(onlyInPostgres(), c.Table+"."+c.Name) {
			problems = append(problems, fmt.Errorf("only Postgres has %s.%s", c.Table, c.Name))
		}
	}
	if len(problems) > 0 {
		return nil, fmt.Errorf("%w, so a move could drop data. Use an empty database, and the newest release that has opened either store:\n%w",
			ErrSchemasDiffer, errors.Join(problems...))
	}
	return copies, nil
}

// addColumn adds a pair of columns to the copy that fills the table of to.
func addColumn(copies []tableCopy, from Table, name string, to Column) []tableCopy {
	i := slices.IndexFunc(copies, func(c tableCopy) bool { return c.to[0].Table == to.Table })
	if i < 0 {
		i = len(copies)
		copies = append(copies, tableCopy{from: Table{Name: from.Name, Rows: from.Rows}})
	}
	copies[i].from.Columns = append(copies[i].from.Columns, name)
	copies[i].to = append(copies[i].to, to)
	return copies
}
