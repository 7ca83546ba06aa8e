// Package exectest writes programs that a test can start at once, also as another user.
//
// Linux refuses to start a file that any process has open for writing ("text file busy"). A
// child that a parallel test is just starting has a copy of every open descriptor. This
// package therefore writes a program only while no child is being started.
//
// It also marks system tests, says whether a test can make control groups, and hides
// the CI system that runs the tests.
package exectest
