package postgres

// Logical replication copies rows but no sequences (PostgreSQL manual, "Logical Replication,
// Restrictions"), so on the new server they start at 1 again. These statements repair that.
const (
	// advanceSequence moves the sequence id up to highest if it is behind. It does nothing for a role
	// that may not: to insert rows needs no right on the sequence.
	advanceSequence = `SELECT CASE WHEN NOT (has_sequence_privilege(id, 'UPDATE') AND has_sequence_privilege(id, 'SELECT, USAGE')) THEN NULL
		WHEN coalesce(pg_sequence_last_value(id), 0) < highest THEN setval(id, greatest(highest, nextval(id))) END FROM `

	// The chain may cover lines that were pruned since.
	advanceAuditSequence = advanceSequence + `(SELECT pg_get_serial_sequence('audit', 'seq')::regclass,
		greatest((SELECT max(seq) FROM audit), (SELECT through FROM audit_link ORDER BY number DESC LIMIT 1))) AS t(id, highest)`
	advanceMigrationSequence = advanceSequence + `(SELECT pg_get_serial_sequence('goose_db_version', 'id')::regclass,
		(SELECT max(id) FROM goose_db_version)) AS t(id, highest)`
)
