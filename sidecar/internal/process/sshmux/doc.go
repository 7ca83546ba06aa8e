// Package sshmux keeps the shared connections of OpenSSH (ControlMaster) within one run.
//
// A master listens on a unix socket, which no network namespace hides. Through a master of another job, a
// command would write without its lease, and would be cut off when that job ends. So each run has a Folder
// for control sockets. A confined run also puts links named ssh, scp and sftp into it, and puts it first on
// PATH. They lead to a program of ours, which asks ssh for the control path that it would use, replaces that
// path by one in the folder, and becomes the real client. Before that it asks the run for a copy of each
// configuration file whose owner the job's user namespace hides. The links and the marker file of package
// toolwrap are in the same folder. Package privatedir chooses its place.
//
// # Guarantees
//
//   - Calls that would share a socket still do, and no others (TestReplaceControlPath_MapsEachPathToOneOfTheRun).
//   - A call without a control path is not changed, nor is any call of a program that is not OpenSSH
//     (TestReplaceControlPath_LeavesOtherCallsAlone).
//   - A confined job uses no master of another job, and lends its own to none
//     (e2e/suites/scenario: TestConfineSharesNoSSHConnection).
//
// # Not guaranteed
//
// Anything for a client that is called by its full path. Package confine hides the masters that run at the
// start of the job from those too.
//
// That a folder which Ansible has made is removed if the run is killed. Nothing listens there.
package sshmux
