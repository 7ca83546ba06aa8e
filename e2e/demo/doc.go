// The program demo shows what a fence adds to a lock. A job freezes, and wakes up after its successor
// has deployed. With a lock alone, it overwrites and deletes the newer release (FC-60). With the
// fence, none of its writes arrives. The program also runs the local stack of the manual.
//
//	demo -bin bin                the story, in a temporary directory
//	demo -bin bin -dir .run up   leave a stack running
//	demo -dir .run down          end it
//	demo device shell:apps       run commands on the board of FORGEYARD_ADDR_CONSOLE
//
// Guarantees: it exits 0 only when everything it tells was observed; it leaves
// no process and no file behind, except when it fails: then it names the
// directory with the logs.
package main
