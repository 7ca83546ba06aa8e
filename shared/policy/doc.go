// Package policy finds the policy of a scope. It takes the default of the scope's kind, and
// applies the rules of the configuration in their order (DESIGN 3, ScopePolicy). Resolve
// decides what an operation needs of its scopes before anything is acquired.
//
// # Guarantees, and the tests that prove them
//
//   - Every scope has a policy. Every value of it names the configuration path or the default
//     that it comes from (TestEveryValueNamesItsOrigin).
//   - The mode of a request overrides the default, and the decision says so
//     (TestFC39_ModeIsThatOfTheRequestAndIsToldWithItsOrigin).
//   - A request cannot lift a limit that the configuration sets
//     (TestAllowParallelLiftsADefaultAndNoLimitThatSomebodySet).
//   - Rollback, destroy, publish and migration are never superseded, whatever a rule says
//     (TestFC32_SomeOperationsAreNeverVictims).
//   - Mode latest makes a waiting request replaceable on every kind of scope, and never a running
//     one (TestFC32_LatestMakesAWaitingDeploymentReplaceableAndNoRollback).
//   - Problems names path and value of everything that is wrong, and of each rule that matches
//     nothing (TestAPatternThatMatchesNothingIsRefused).
//   - Every operation of a tenant has a policy for its idempotency keys
//     (TestOperationsTreatTheirKeysByTheLaterRule).
//
// Not guaranteed: that two replicas have read the same configuration. A resolution grants
// nothing: the rules of package lease decide which scopes are free.
package policy
