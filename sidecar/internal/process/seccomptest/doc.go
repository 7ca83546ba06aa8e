// Package seccomptest lets system calls fail in a test, as under a container's seccomp filter.
package seccomptest
