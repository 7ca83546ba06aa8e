// Package inventory knows the devices of the configuration, and chooses among them (DESIGN 3, Devices).
// It has no clock and no I/O, and grants nothing: package decide checks each choice under the lock of
// the device.
//
// # Guarantees
//
//   - If the offered devices can satisfy all selectors of a request, Match finds such a choice
//     (TestMatchIsCompleteWheneverAChoiceExists).
//   - The indexes of an Inventory and of a FreeList offer what a scan of the devices finds, in the same order
//     (TestOffers_AgreeWithAScan).
//   - A request that no state of the lab can satisfy is rejected with what exists
//     (TestARequestThatNoDeviceFitsNamesWhatExists).
//   - A device that is in use under a former name is found by any label that only it had
//     (TestWhichDevicesWaitForAFormerUse in package inmemory).
//   - A name that was ever listed, reset or granted without an inventory keeps its reset hook
//     (TestUnlisted_KeepsTheHookOfWhatMayBeADevice in package inmemory).
//
// Not guaranteed: that a FreeList is true. It has only what the transactions of one replica have seen.
//
// To test it:
//
//	go test ./authority/internal/fleet/inventory ./authority/inmemory
package inventory
