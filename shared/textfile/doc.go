// Package textfile reads text as editors, shells and spreadsheets save it, and returns UTF-8. Every
// file that a user gives to a program is read through it.
// Programs of users need not import this package.
//
// Guarantees:
//   - A byte-order mark, UTF-16 and UTF-32, Windows-1252 and every kind of line end give the same
//     text (TestEveryWayToSaveGivesTheSameText).
//   - What cannot be read without a guess is refused with its line
//     (TestWhatNeedsAGuessIsRefusedWithItsLine). An error never quotes the text, which may be a secret.
//
// Not guaranteed: other code pages. Words in another alphabet are refused, but single letters of a
// code page such as Windows-1250 are read as Windows-1252. UTF-16 without a mark must begin with an
// ASCII character.
package textfile
