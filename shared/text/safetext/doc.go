// Package safetext keeps a text that a user chose from acting as anything but text in a terminal,
// a job log, a table, a page or a header.
//
// # Guarantees
//
//   - The result of Visible is one line of valid UTF-8 without a hidden character, except those that
//     belong to the spelling of a word or an emoji (TestVisible_KeepsSpelling). It has nothing
//     that GitHub Actions, Azure Pipelines, TeamCity, GitLab or Buildkite take as a command
//     (FuzzVisible).
//   - Visible leaves ordinary text of any script as it is, and its own result too, so that several
//     layers may call it (TestVisibleEscapesOnlyWhatCouldAct, FuzzVisible).
//   - JSON keeps the value of a JSON text, and gives it the same safety (FuzzJSON).
//
// # Not guaranteed
//
// That the escapes can be reversed: a backslash stays as it is. Escaping for HTML, SQL or a shell.
// Protection from letters that look alike, or from patterns that a pipeline itself looks for in
// its log.
package safetext
