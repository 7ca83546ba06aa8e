// Package ci tests the scripts in .ci with a stand-in for make: each level has its steps, and a
// failure fails the run. It also checks the gate's sample of the suites.
package ci
