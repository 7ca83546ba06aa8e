// Package textfile reads text as editors, shells and spreadsheets save it, and returns UTF-8. Every
// file that a user gives to a program is read through it.
//
// Guarantees:
//   - UTF-8, UTF-16 with a byte-order mark, and every kind of line end give the same
//     text (TestEveryWayToSaveGivesTheSameText).
//   - What cannot be read without a guess is refused with its line
//     (TestWhatNeedsAGuessIsRefusedWithItsLine). An error never quotes the text, which may be a secret.
//
// Not guaranteed: any other encoding. A guess would misread some code pages.
package textfile
