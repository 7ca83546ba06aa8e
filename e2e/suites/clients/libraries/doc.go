// Command libraries makes one call of a Go library, as the program of a user would. The tests in
// the folder above run it under `forgeyard run`, or as a controller with the leader election of client-go.
//
//	libraries kubernetes|s3|github|stripe CALL
//	libraries controller deploy|deploy-and-recover
//	libraries version MODULE
//
// It prints what the call returned, or the library's error with exit code 1. It never uses the
// default endpoint of a library: without the address of a test it fails.
package main
