// Command plans is the example service of the tutorial and of the guide to guards. It accepts
// every write whose fencing token is not below the highest one of its scope, and prints it.
//
// It keeps the tokens in marks.db of the working directory, and stores no plan. It has no
// authentication, so it listens on loopback by default.
package main
