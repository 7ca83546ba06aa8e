// Package judge knows what has really happened to the scopes of one authority, and compares it with
// the promises. It keeps its own records, which no restore of the database takes back. The judges of two
// sites read each other's.
//
// Each judge fails in TestEveryJudgeCanFail or under a mutant. The README of the simulator lists them,
// with the limits of the rules that they allow for.
package judge
