package postgres

import "fmt"

// Logical replication copies rows but no sequences (PostgreSQL manual, "Logical Replication,
// Restrictions"), so on the new server they start at 1 again. These statements repair that.
var (
	// The chain may cover lines that were pruned since.
	advanceAuditSequence = formatSequenceAdvance("audit", "seq",
		`greatest((SELECT max(seq) FROM audit), (SELECT through FROM audit_link ORDER BY number DESC LIMIT 1))`)
	advanceMigrationSequence = formatSequenceAdvance("goose_db_version", "id", `(SELECT max(id) FROM goose_db_version)`)
)

// formatSequenceAdvance returns a statement that moves the sequence of a column up to highest if it
// is behind. It does nothing for a role that may not: to insert rows needs no right on the sequence.
func formatSequenceAdvance(table, column, highest string) string {
	return fmt.Sprintf(`SELECT CASE WHEN NOT (has_sequence_privilege(id, 'UPDATE') AND has_sequence_privilege(id, 'SELECT, USAGE')) THEN NULL
		WHEN coalesce(pg_sequence_last_value(id), 0) < highest THEN setval(id, greatest(highest, nextval(id))) END
		FROM (SELECT pg_get_serial_sequence('%s', '%s')::regclass, %s) AS t(id, highest)`, table, column, highest)
}
