// Package offline is `forgeyard offline`, with which a job takes its device out of service.
package offline
