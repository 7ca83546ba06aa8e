package sshmux

import (
	"os"
	"syscall"
)

// CopyAddress is the abstract unix socket at which the run of a confined job takes the path of a configuration
// file. If root owns the file, the run covers it with a copy that ssh accepts. Then it closes the connection.
const CopyAddress = "@forgeyard-ssh-config"

// requestConfigCopies is for the files that the run could not find at its start, such as those behind -F.
func requestConfigCopies(args []string) {
	if os.Geteuid() == 0 {
		return
	}
	for _, path := range ListCheckedConfigs(args) {
		var stat syscall.Stat_t
		err := syscall.Stat(path, &stat)
		isAccepted := stat.Uid == 0 || int(stat.Uid) == os.Geteuid()
		if err == nil && !isAccepted {
			requestCopy(path)
		}
	}
}

// requestCopy ignores a failure, because ssh then names the file. It avoids package net, which would make the
// supervisor of every run larger.
func requestCopy(path string) {
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_SEQPACKET, 0)
	if err != nil {
		return
	}
	run := os.NewFile(uintptr(fd), "run")
	defer run.Close()
	if syscall.Connect(fd, &syscall.SockaddrUnix{Name: CopyAddress}) != nil {
		return
	}
	_, _ = run.WriteString(path)
	_, _ = run.Read(make([]byte, 1))
}
