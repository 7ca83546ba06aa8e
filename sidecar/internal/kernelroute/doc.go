// Package kernelroute asks the kernel for the route to an address, over one netlink socket for the whole process.
//
// That socket stays in the network namespace of the first call. So a program whose threads change their namespace must
// not use this package.
//
// # Guarantees
//
//   - Each caller gets the response to its own request, also after an error (TestFind_GivesEachCallerItsOwnResponse).
//   - No route is cached (TestFind_SeesANewRoute).
//
// To test it:
//
//	go test ./sidecar/internal/kernelroute
package kernelroute
