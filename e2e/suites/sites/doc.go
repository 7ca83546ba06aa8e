// Package sites tests the rules S1 to S11 on two real authorities, one on Postgres and one on SQLite.
//
// It holds tests only. People use the command `forgeyard`. Jobs are `forgeyard run` processes that
// write through the proxy of their sidecar to a provider that checks no token. The sites reach each
// other through relays, which the tests cut. After each test package history judges what the
// provider got and what the jobs were granted. LONG=1 runs most tests again with the stores swapped.
//
// TestSitesUnderAllFaults mixes the faults by a seed (`make chaos-sites`).
//
// Not tested: a wrong clock at the site on SQLite, because libfaketime does not reach a Go program.
package sites
