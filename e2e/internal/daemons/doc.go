// Package daemons has the scripts and commands that run Docker and Postgres behind unix sockets.
//
// The scripts mount folders and write to /run and /etc. So run them only in the namespaces of package ownnet, after
// ownnet.CoverFolders.
package daemons
