// Package ci tests the scripts in .ci on a small repository: a check is skipped only if its
// inputs are the same as at its last success.
package ci
