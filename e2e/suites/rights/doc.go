// Package rights tests roles, their reload, quotas and the rule of two people on real processes.
//
// TestEveryRoleOnEveryActionThroughEveryDoor is one table. actions_test.go has its rows and
// callers_test.go its columns. A new call of the people's port needs a row. A new door needs one
// function in doors_test.go. The package has no code outside tests.
package rights
