// Command states is a state backend for Terraform with fencing. The guide to guards explains it.
//
// It keeps the states in states.db of the working directory, and reads its password from STATES_PASSWORD.
package main
