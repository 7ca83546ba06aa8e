// Package textlist shortens lists for messages.
package textlist
