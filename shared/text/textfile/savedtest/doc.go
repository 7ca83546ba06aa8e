// Package savedtest saves a text as editors and shells do, for the tests of everything that reads
// a file or a request of a user.
package savedtest
