// Package operator carries out the requests of operators: lists, explanations, reservations, and
// decisions about scopes and nodes. It checks rights and limits, and passes each change to
// the engine or the store.
//
// # Guarantees
//
//   - A user can act only within roles and tenants. For a scope of another tenant a user
//     gets the same response as for a scope that does not exist (I10).
//   - A list is refused, and not empty, when a filter has an unknown word or a text that a
//     store cannot take (authority/internal/coordinator: TestFiltersAreTheSameOverEveryStore;
//     authority/internal/rpc: TestEveryFilterOfEveryReadRefusesWhatNoStoreTakes).
//   - Every list has pages, and a total of the rows that the user sees. No count stops at the
//     size of a page (authority/internal/rpc: TestEveryListHasPagesAndATotalOfWhatTheCallerSees,
//     TestCountsAreExactBeyondTheLargestPage).
//   - No row names a scope that the user does not read, and no filter matches such a scope
//     (authority/internal/rpc: TestFC86_NoRowNamesAScopeThatTheCallerDoesNotRead).
//   - ClosureFacts.Judge alone decides the cause and the next step of a closed scope, so a job and an operator
//     read the same (e2e/suites/scenario: TestVerdict_IsTheSameForAJobAndAnOperator).
//   - ScopeFacts.DeriveStatus alone decides the status of a scope, and one loader reads its facts for all views
//     (authority/internal/dashboard: TestForecast_AllViewsAgreeAndItThenHappens).
//   - A Preview begins no transaction (TestAPreviewFollowsSetsWithoutATransactionAndHidesOtherTenants).
//
// Not guaranteed: that a list or an explanation shows one moment. It is made of several reads.
//
// To test it:
//
//	go test ./authority/internal/coordinator/... ./authority/inmemory ./authority/internal/rpc
package operator
