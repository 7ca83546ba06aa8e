// Package chaos kills processes at random points of a run of operations, and
// judges what was acknowledged and what the provider saw. It also runs a team's
// confined scripts, and a day of thirty services, under random faults. README.md
// describes them.
//
// SEED repeats a run's decisions, LONG=1 makes it 200 operations long. The
// package has no code outside tests.
package chaos
