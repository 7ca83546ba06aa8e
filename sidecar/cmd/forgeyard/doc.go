// The command forgeyard is for users and for scripts of runners. It shows holders, queues and
// reservations, ends leases by force, and runs a command while it holds a scope.
//
// A YAML file with address, ca and token_file names the authority: flag --config, or
// FORGEYARD_CONFIG. A socket names the sidecar of this machine: flag --socket, or
// FORGEYARD_SOCKET. Without them, package defaultpath knows where both are.
//
// Guarantees: -o json and -o yaml print the response of the API field by field. An error is one
// line on standard error that starts with "forgeyard:", with an exit code above zero. Tokens
// are never printed.
//
// This package assembles the commands, and tests the program as a whole. The folders of
// internal are:
//
//	operator  `leases`, `explain`, `token` and the other commands that call the authority
//	sites     `sites`, `domains`, `handover` and `take-over`
//	wrap      `run`, `effect` and `once`, which run another command; `acquire` and `release`
//	local     `sidecar`, which calls the sidecar of this machine
//	dev       `dev`, which runs an authority and a sidecar
//	guards    `guard`, for owners of databases and repositories
//	convert   `convert`, which reads the files of CI systems
//	cli       what all commands share
//	show      tables and values as text
//	joblog    groups, annotations and masks in the logs of CI jobs
package main
