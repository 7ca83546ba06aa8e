// Package released gives a test the programs and the files of earlier releases. It takes them from the history of
// the repository, and keeps the programs in ~/.cache/forgeyard-releases.
package released
