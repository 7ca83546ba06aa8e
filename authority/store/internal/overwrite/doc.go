// Package overwrite updates a restore marker file in place. That writes one block, where a new file also
// writes a directory and two inodes, and needs two syncs.
//
// Guarantees: Try returns true only when the disk has the text. It changes no size and stays within the first
// sector, so a power loss leaves the old or the new text on a disk that writes a sector whole.
//
// Not guaranteed: anything on another disk. A damaged marker counts as lost, which is safe.
package overwrite
