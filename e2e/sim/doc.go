// Package sim plays whole histories of Forgeyard in virtual time: the real node core, gate and authority
// among simulated jobs, disks, clocks and networks that fail. README.md describes faults, judges and
// stories.
//
// # Guarantees
//
//   - The same story gives the same history, on any number of cores (TestTheSameSeedGivesTheSameHistory).
//   - No drawn history breaks a promise, and each fault and action occurs (TestSeeds; with two sites TestSiteSeeds).
//   - What once broke a promise keeps it now (TestStories).
package sim
