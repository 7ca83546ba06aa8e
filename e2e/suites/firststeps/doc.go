// Package firststeps types what a new user types: the README, the tutorial, and the commands that
// the three programs print in an empty directory, without a configuration file.
//
// The package has no code outside tests.
package firststeps
