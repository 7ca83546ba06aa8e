// Package pgtest runs a real Postgres server for tests: one server for each test process, and
// one database for each test.
//
// The server keeps its files in a temporary directory, listens only on a unix socket and a
// loopback port, and ends with the test process. A test that runs as root starts it as the
// user postgres, because Postgres refuses to run as root. Without the binaries a test fails
// with the command that installs them; it is never skipped.
package pgtest
