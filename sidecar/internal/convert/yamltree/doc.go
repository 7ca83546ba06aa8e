// Package yamltree reads YAML into a tree without aliases and merge keys, in which every value has
// its line and stays the text that was typed.
//
// Guarantees: aliases cannot make a tree larger than MaxNodes or deeper than MaxDepth
// (TestAliasesCannotBlowAFileUp). The methods of a nil Node work, so a missing key needs no check.
//
// Not guaranteed: a duplicate key is not rejected. The later one wins.
//
// To test it:
//
//	go test ./sidecar/internal/convert/...
package yamltree
