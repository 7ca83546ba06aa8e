// Package buildinfo reports which build a program is, and has the list of releases.
//
// The version of Forgeyard's programs is the last line of releases.txt, so it needs no git tag.
// The go command records the revision, and whether the checkout had other changes. No variable is
// set at link time, so every way to build works. A revision that was not recorded reads "unknown",
// for example in a build from a source archive or with -buildvcs=false.
//
// A tag changes the version in two cases. A pre-release of the listed version, such as v0.4.0-rc.1,
// replaces it. A tag that contradicts the list is shown beside it: v0.4.0+tagged.v0.5.0.
//
// Not guaranteed: that two programs with one version are the same build. All commits between two
// releases have the version of the later one. Compare the results of [From] to tell builds apart.
package buildinfo
