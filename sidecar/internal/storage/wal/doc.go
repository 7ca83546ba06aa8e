// Package wal is a write-ahead log in front of a store whose commits are slow. It knows
// nothing about the content of its records.
//
// The log is one file: a header and a ring of records, each with a number and a checksum. The
// store keeps the Position up to which it has the records, in the same transaction as their
// content. So each record reaches the store once:
//
//  1. At the start, call Replay with the Position of the store, if it has one. Commit the records,
//     and remove the Position.
//  2. Call Create, and commit End as the Position.
//  3. Call Append, and Sync where a record must survive a power loss.
//  4. From time to time, commit the records with End as the Position. Then call Release.
//  5. At the end, commit the records, and remove the Position. The file means nothing any more.
//
// # Guarantees
//
//   - A record survives the end of the process when Append has returned, and a power loss when
//     Sync has returned. Replay returns records in their order and without a gap, and drops a
//     torn tail (TestACrashAtAnyWriteKeepsWhatWasSynced, TestAPowerLossKeepsWhatWasSynced).
//   - If a synced record is damaged or missing, Replay fails with a DamageError that names the
//     file. This includes the last record, because the header counts the synced ones
//     (TestDamageIsNeverASilentLoss, FuzzReplay).
//   - Replay returns no record of an earlier round of the ring, or of an earlier Create
//     (TestOldRecordsDoNotComeBack).
//   - After a failed write or sync, every later one fails. Linux drops the pages that it could
//     not write, so a second sync would prove nothing (TestAnErrorIsFinal).
//
// # What the disk must do
//
// It must write a sector whole or not at all, as bbolt and Postgres assume too.
//
// Sync is one fdatasync, which writes the data, the metadata that is needed to read it, and the
// cache of the device (fsync(2)). An overwrite of blocks that were written before changes no such
// metadata, so the file system commits no journal for it (Linux: ext4_fsync_journal in
// fs/ext4/fsync.c, xfs_file_fsync in fs/xfs/xfs_file.c). The log therefore fills its file with
// zeros ahead of the records, as Postgres does with wal_init_zero. fallocate(2) only reserves
// blocks: the first write to each of them still changes metadata. O_DSYNC promises the same as
// fdatasync after each write (open(2)), and would leave no way to append without a sync.
//
// # Not guaranteed
//
// Damage to a record that was never synced looks like a torn tail. So does damage to the records
// of the last sync before a power loss, because their count reaches the disk with the next sync.
// A file system that copies on write, such as btrfs, can run out of space in an overwrite.
package wal
