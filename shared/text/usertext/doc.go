// Package usertext parses text input. It reads names and numbers that users type, or copy from a
// sentence, a table or a document.
//
// Guarantees:
//   - What surrounds a copied word is removed, and a name that is valid as it stands is not changed
//     (TestAWordLosesWhatSurroundsIt).
//   - A number is decimal, also with leading zeros. One with two readings is refused with both
//     (TestNumbers).
//
// Not guaranteed: that the result is valid. The caller checks it as it checks any other text.
package usertext
