// Package slowdisk is a FUSE file system that passes everything on to a directory, and delays each sync
// when told to. Mounting it needs root.
package slowdisk
