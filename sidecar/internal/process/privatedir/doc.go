// Package privatedir chooses and makes the temporary folders whose paths a job gets in its variables.
//
// A service that the job starts keeps those variables, and a process manager restores them after a reboot. In /tmp,
// every user could then create the folder again, with programs or sockets of their own. So it lies in the first of
// these places above which no other user can write: $TMPDIR, /run, $XDG_RUNTIME_DIR, ~/.forgeyard, and /dev, which root
// can write to even in a read-only container.
//
// # Guarantees
//
//   - No other user can create the folder, if the user has one of these places (TestChoose).
//   - Every user can reach a folder of root, whose job may go on as another user (TestChoose).
//   - The path leaves room for the control sockets of ssh (TestChoose).
//   - A place that is full, or cannot hold the content, is skipped (TestMake_SkipsAPlaceThatFails).
//   - The folder of a process that was killed is removed by a later one (TestMake_RemovesOnlyAbandonedFolders).
//
// # Not guaranteed
//
// That the path stays safe for good if the user has none of these places. It then lies in a folder of the user in
// /var/tmp, or else in another shared folder. That folder is never removed, but whatever empties the shared folder
// frees its name.
//
// That a process in a user namespace rejects a place below the folder of another user. All unmapped owners look alike.
package privatedir
