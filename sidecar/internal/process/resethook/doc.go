// Package resethook runs reset hooks: commands that prepare a device, or another
// scope, for its next holder (DESIGN 3, ScopePolicy 3).
//
// The keeper calls Clean before it releases a scope. Watch resets the scopes that the
// authority lists, each under a lease of its own: those that no reset has followed, and
// those whose failed reset is due again. It also runs a hook with Every on idle devices.
//
// # Guarantees
//
//   - A hook gets the scope, the lease and the epoch in its environment. Its exit
//     code says whether the scope is clean
//     (TestAHookSaysHowItWent).
//   - All processes of a hook end at its timeout, when its lease ends, and when the
//     sidecar dies, also by kill -9 (TestATimeoutEndsTheWholeHook,
//     TestTheEndOfTheLeaseEndsTheWholeHook, TestAHookDiesWithTheSidecar). Processes
//     that a successful hook leaves behind are ended too.
//   - The scope is released only when a search has found no process of the hook, also after a
//     restart (package node: TestI5_Survivors_OfAResetHook).
//   - While a hook runs, no other holder reaches the device through the sidecar, and
//     neither does the former one (TestFC82_ADelayedCommandDuringTheResetIsRefused).
//   - A scope that was not released cleanly is reset under a new epoch before it is
//     granted again (TestFC82_WhatWasLeftDirtyIsResetUnderALeaseOfItsOwn).
//   - The policy clean has that reset, and so has a scope that is free only by its kind. Under any
//     other policy, a hook runs only after a release.
//   - An idle device is checked once in each interval, by one node, and never within an
//     interval after a job (TestHealthCheck_RunsOncePerInterval, TestHealthCheck_SkipsAUsedDevice,
//     TestHealthCheck_LeavesADeviceToOneNode).
//
// Not guaranteed: that a hook which reports success has cleaned the scope, and that a
// hook runs only once. After a crash of the sidecar it may run again.
package resethook
