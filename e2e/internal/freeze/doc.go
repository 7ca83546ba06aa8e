// Package freeze notices when the machine stands still, which spoils what a test or a benchmark says about time.
package freeze
