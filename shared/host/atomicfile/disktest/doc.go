// Package disktest provides a file system that loses its power when a test says so. It needs root
// and Linux. It also has directories in memory.
package disktest
