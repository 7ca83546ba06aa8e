// Package agenda is the virtual time of a history: what happens next, tasks that wait in the middle
// of a function, dice, and the notes of what has happened.
//
// Only one thing runs at a time. Things that are due at the same instant run in the order in which
// they were planned (TestTasksInterleaveInTheOrderOfTime). Nothing here is safe for concurrent use.
package agenda
