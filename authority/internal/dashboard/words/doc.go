// Package words writes numbers, times and lists as the pages of the dashboard say them. All
// times are UTC.
//
// To test it:
//
//	go test ./authority/internal/dashboard/...
package words
