// Package wire converts between the values of the domain and the generated messages, in both
// directions.
//
// Guarantees: messages carry durations and never deadlines (DESIGN 4.3). A replayed response
// carries no duration (DESIGN 3, Session 6). A malformed message is an error that names the
// field.
//
// Not guaranteed: that a text arrives byte by byte. What is not UTF-8 is replaced
// (TestAnEffectWithAnyBytesCanBeSent).
package wire
