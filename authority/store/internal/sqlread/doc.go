// Package sqlread maps the rows of the SQL stores to records. Postgres and SQLite have the same tables,
// so each record has one list of columns and one scan function here. A record that transactions write
// column by column has a Table, from which the stores also build their inserts and updates.
//
// The package imports no driver and runs no query: a store implements Row, which hides how its database
// stores times, durations and lists.
//
// # Guarantees
//
//   - A record that a store has written is read back unchanged, with its times in UTC (package
//     storetest, which both stores run; TestStores_DropTheSameFields in package store).
//
// Not guaranteed: that the result of a scan function means anything when its error is not nil.
//
// To test it:
//
//	go test ./authority/store/...
package sqlread
