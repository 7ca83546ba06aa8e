// Package lazyregexp compiles regular expressions at their first use. Every job starts the forgeyard
// command, which would otherwise compile dozens that it does not need.
//
// To test it:
//
//	go test ./shared/text/timetext
package lazyregexp
