// Package replica holds what the real authority and the one in memory have in common: the timing
// with its defaults, the policies in force, and the assembly of engine and coordinator. It knows
// no kind of store and no network. The tests of both authorities are its tests.
package replica
