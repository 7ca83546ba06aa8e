// Package show turns values into text for users: tables, times and durations.
//
// Guarantees: in a Grid, a text that somebody else has chosen starts neither a line nor a
// column.
package show
