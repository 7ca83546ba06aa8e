// Package egresstest helps the tests of all kinds of effects.
package egresstest
