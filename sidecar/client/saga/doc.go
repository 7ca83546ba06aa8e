// Package saga acquires scopes of several sites together. Each site has its own
// authority, operator API, and sidecar. Scopes of a single site need no saga;
// use client.With.
//
// What this package calls a Domain is a site, and not one of the domains that a site
// owns. Two sites never own one scope, so each Place needs a scope of its own site. A
// saga does not follow a scope that has moved: it fails, and names the owner.
//
//	reserve a, reserve b    each scope is reserved, in an order that all sagas share
//	await a, await b        the current holders finish; no other request is granted
//	hold a, hold b          each reservation becomes a hold of the site's sidecar
//
// When a step fails, the saga undoes the earlier steps in reverse order.
//
// # Guarantees, and the tests that prove them
//
//   - In the end all scopes are held or none is, at the latest when the reservations
//     expire. This is true for every failing step, before or after it took effect,
//     for steps that cannot be undone, and for a caller that dies
//     (TestFC35_RandomFailuresLeaveAllOrNothing,
//     TestFC35_TwoAuthoritiesGiveAllOrNothing).
//   - While the saga waits, scopes are reserved but not held
//     (TestI8_NothingIsHeldWhileAScopeIsBusy).
//   - Sagas over the same scopes do not deadlock, because all of them reserve by the
//     name of the site, then by the id of the scope
//     (TestFC35_SagasOverTheSameScopesNeverDeadlock).
//   - A lost response leaves no reservation behind
//     (TestALostAnswerLeavesNoPromise).
//   - The context ends when any part is lost, and its cause names the part
//     (TestFC27_TheLossOfOnePartEndsTheContextOfAll).
//
// # What it does not promise
//
// Atomicity: between the first hold and the last, others see a part held. When the
// last hold is refused (the scope is blocked, frozen, or overbooked by its policy),
// the saga releases the earlier ones.
//
// Order among sagas: the first saga that finds a scope without a reservation gets it.
//
// Consistent names: callers that give one site different names can wait for each
// other until their timeout.
//
// A reservation that cannot be released, or whose caller died, blocks others until it
// expires. That is Request.Within after the authority has received it. It takes longer
// when the authority has just started, because nothing expires during its expiry pause.
// A hold that cannot be released ends with its connection to the sidecar.
package saga
