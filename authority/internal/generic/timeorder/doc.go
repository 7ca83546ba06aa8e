// Package timeorder has min and max for times, which the built-in functions do not accept.
//
// To test it:
//
//	go test ./authority/internal/monitor/trends ./authority/internal/dashboard/overview
package timeorder
