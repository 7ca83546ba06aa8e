// Package buildinfo reports which build a program is.
//
// The go command records the version of the module, the revision and whether
// the checkout had other changes. No variable is set at link time, so every way
// to build works: `go install module@version`, `go build` in a git checkout,
// with or without -trimpath. What was not recorded reads "unknown", for example
// in a build from a source archive or with -buildvcs=false.
package buildinfo
