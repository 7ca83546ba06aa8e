// Package firststeps types what a new user types: the README, the core pages that need one
// machine, and the commands that the three programs print without a configuration file.
//
// The package has no code outside tests.
package firststeps
