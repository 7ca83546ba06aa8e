// Package released gives a test the programs, packages and files of earlier releases. It takes them from the history of
// the repository, and keeps what it builds in ~/.cache/forgeyard-releases.
package released
