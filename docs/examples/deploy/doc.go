// Command deploy is the first example of the Go guide. It sends one fenced request to the provider plans.
package main
