// Package sqlite is the embedded store, for an authority with a single process. It keeps the
// records in one SQLite file.
//
// Times are stored as whole microseconds since 1970 in UTC, with zero for none, durations as
// microseconds, and epochs as integers. The file is in WAL mode with synchronous=FULL. An
// acknowledged commit survives kill -9, and a power loss if the disk honours fsync.
//
// # Guarantees
//
//   - It keeps the guarantees of package store.
//   - A second process on the same file is rejected with store.ErrLocked.
//   - A restore of an old copy of the file is detected. A small file in another directory,
//     the restore marker, keeps the highest incarnation and generation that were ever in use.
//     Every start raises the generation above both (DESIGN 5.6).
//
// Not guaranteed: that it detects a restore of both the file and the restore marker (DESIGN 2).
package sqlite
