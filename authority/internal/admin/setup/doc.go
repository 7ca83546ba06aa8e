// Package setup makes the files of a new authority: CA, server certificate, keys,
// configuration, and the token of the first administrator. AddUser adds more tokens.
//
// Guarantees: Make overwrites nothing that somebody has written. It leaves all files
// or none: a call that was killed is finished by the next one
// (TestAKilledCallIsFinishedByTheNext). Secrets are readable for their owner only.
// AddUser changes no line of the configuration (TestAddUserOnlyInsertsLines).
//
// Not guaranteed: anything about the database, which `migrate` and `serve` handle.
//
// To test it:
//
//	go test ./authority/internal/admin/setup ./authority/cmd/forgeyard-authority
package setup
