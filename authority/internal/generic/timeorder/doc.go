// Package timeorder has min and max for times, which the built-in functions do not accept.
package timeorder
