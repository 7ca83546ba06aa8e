// Package required checks that an assembly has connected every hook and part of a Config. Many components
// accept a nil field for their own tests, and then work without the feature.
package required
