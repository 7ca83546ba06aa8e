// Package firststeps types what somebody types who has the three programs and nothing
// else: no checkout, no configuration file, an empty directory.
//
// The package has no code outside tests.
package firststeps
