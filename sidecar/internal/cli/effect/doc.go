// Package effect is `forgeyard effect`, which runs a command and records its outcome as an
// effect. The tests that are named here start the whole program, and are in its package.
//
// Guarantees: the command starts after its intent is durable (TestAnEffectInsideARun), and
// does not start if its scope is not held (TestAnEffectIsRefusedWhenItsScopeIsNotOwned). It
// ends with the hold (TestFC25_ALossEndsTheCommandOfAnEffect). An outcome is never guessed
// (TestAnEffectEndsWithTheCommandsCode).
//
// Not guaranteed: that the command has stopped in the moment after its scope was taken by force.
//
// To test it:
//
//	go test ./sidecar/internal/cli/effect ./sidecar/cmd/forgeyard
package effect
