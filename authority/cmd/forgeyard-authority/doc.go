// Command forgeyard-authority is the central service: init makes its files, then
// migrate, check-config and serve run it. dev is an authority for one machine.
//
// Guarantees: a subcommand exits with 0 only when it has done its work. SIGTERM and SIGINT
// stop the authority cleanly, with exit code 0. Errors name the field and the value.
package main
