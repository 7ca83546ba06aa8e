// Package previous gives a test the programs and the files of the release from which users upgrade to this tree.
// It needs a clone that has the commit of that release.
package previous
