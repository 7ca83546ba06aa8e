// Package mutants checks the checks: each guard of the pure machines is taken
// out once, alone, and the tests of its package must fail. A mutant that
// survives is a rule that nobody proves. Those named "search" are laid under
// the exhaustive search of e2e/model, which must find a broken property.
//
// The mutants are texts, laid over the sources with `go test -overlay`; the
// tree itself is never changed. A text that does not occur exactly once fails
// TestMutantText_OccursExactlyOnce, which builds nothing. Each package is
// compiled once, with a switch for every mutant.
//
// Each mutant also has a story of e2e/sim that finds it, or a reason why none does
// (findings_test.go). core_test.go has the switches of the node core.
//
// sites_test.go has the rules of sites. Without each, a transcript or a search of e2e/sitemodel must
// break a promise.
//
// features_test.go has the guards where two features meet.
//
// drawn_test.go has the guards that drawn histories alone must find. Seeds play until the first
// violation, within a bound, so a change of the generator breaks no test here.
//
// recovery_test.go has the guards of admissions and recoveries. Most name the judge that must find them.
//
// grace_test.go has the guards of suspended holds.
//
// pauses_test.go has the guards against a pause by the hypervisor, and against the harm of a false alarm.
//
// jobs_test.go has the guards that keep jobs apart.
//
// fence_test.go has the guards that tie a call to every lease of its job, and to the right provider.
//
// containers_test.go has the guards of containers in the foreground, and of a job's rights at a unix socket.
//
// checks_test.go has the guards of `forgeyard run --check`.
//
// timedblocks_test.go has the conditions of the policy reopen_after, and interruptions_test.go those of an interrupted job.
//
// proofs_test.go has the proof that a confined job has sent no write.
//
// places_test.go has the choice between a team and a dev authority.
//
// stores_test.go has the faults of a store that the conformance suite must find.
//
// checklist_test.go has the guards of a reopening that leaves out effects.
//
// leaders_test.go has the guards that keep the work of a controller from a later hold.
//
// latewriters_test.go has the guards that notice a connection or an open port which outlasts its hold.
//
// deliveries_test.go has the guards that deliver what a job has sent, or fail it.
//
// Torture lists the six guards that `make chaos WITHOUT=NAME` removes.
package mutants
