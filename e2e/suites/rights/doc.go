// Package rights tests roles, their reload, quotas and the rule of two operators on real processes.
//
// TestEveryRoleOnEveryActionThroughEveryDoor is one table. actions_test.go has its rows and
// callers_test.go its columns. A new call of the operator API needs a row. A new API needs one
// function in apis_test.go. The package has no code outside tests.
package rights
