// Package ci tests the scripts in .ci with a stand-in for make: each level has its steps, a failure
// fails the run, and a step is skipped only on request. It also checks the gate's sample of the suites.
package ci
