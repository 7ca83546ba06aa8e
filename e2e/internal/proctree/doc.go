// Package proctree lists the children of a process, and aborts a tree of processes as Jenkins or GitLab does.
package proctree
