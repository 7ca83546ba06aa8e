// Package device is the boards of a test lab, as a server: each listens on an
// address of its own and takes commands much as adb does. It keeps what was
// installed until it is reset, and refuses nobody: who may write is for the
// sidecars to see to, and Judge says from the log whether they did.
//
// A command is four hexadecimal digits for its length, then its text; the answer
// is OKAY or FAIL, and a text of the same form. The first command of a connection
// says who writes:
//
//	host:EPOCH     the epoch of the writer's lease
//	install:APP    keeps an app
//	shell:apps     what is installed; any other shell command does nothing
//	reset:         forgets everything
//	brick:         makes the next reset fail
//	console:       from here on lines, each of which is echoed
//
// Guarantees:
//
//   - The log has every command in the order in which the board's kernel got it
//     from writers that followed one another, also when a connection was reset
//     behind it.
//   - The judge sees a writer who comes back after another one or after a reset, and
//     two at once (TestTheJudgeSeesWhoWritesOutOfTurn,
//     TestTheJudgeSeesTwoWritersAtOnce).
//
// Not guaranteed: anything about a writer who lies about his epoch.
package device
