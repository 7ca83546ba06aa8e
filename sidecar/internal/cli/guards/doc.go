// Package guards is `forgeyard guard`, for owners of databases and repositories.
//
// Guarantees: it needs neither the authority nor a sidecar, and refuses stale pushes by itself
// (sidecar/cmd/forgeyard: TestFC60_FC61_AStalePushCanNeitherWriteNorDelete).
//
// To test it:
//
//	go test ./sidecar/cmd/forgeyard
package guards
