package sshmux

import (
	"encoding/binary"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Of the file PROTOCOL.mux of OpenSSH. Each of these messages, and its response, has a length of 8, a type
// and one number.
const (
	muxHello         = 0x00000001
	muxStopListening = 0x10000009
	muxVersion       = 4
)

const stopTimeout = time.Second

// StopMasters does what `ssh -O stop` does, for each socket in the folder: a master that only waits for
// further sessions ends. Call it when the command has ended. A master that stays is ended with the other
// processes of the run, so failures are not reported.
func (f Folder) StopMasters() {
	for _, dir := range f.listFolders() {
		stopMastersIn(dir)
	}
}

// stopMastersIn follows no link out of the folder. In a job of root, other users can replace what is in it.
func stopMastersIn(dir string) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return
	}
	defer root.Close()
	_ = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type() == os.ModeSocket {
			_ = stopMaster(root, name)
		}
		return nil
	})
}

// stopMaster does without package net, which would slow the start of the small supervisor.
func stopMaster(root *os.Root, name string) error {
	file, err := root.OpenFile(name, unix.O_PATH, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	path := fmt.Sprintf("/proc/self/fd/%d", file.Fd())
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	master := os.NewFile(uintptr(fd), path)
	defer master.Close()
	timeout := unix.NsecToTimeval(stopTimeout.Nanoseconds())
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &timeout); err != nil {
		return err
	}
	if err := unix.Connect(fd, &unix.SockaddrUnix{Name: path}); err != nil {
		return err
	}
	requests := []uint32{8, muxHello, muxVersion, 8, muxStopListening, 0}
	if err := binary.Write(master, binary.BigEndian, requests); err != nil {
		return err
	}
	_, err = io.CopyN(io.Discard, master, int64(binary.Size(requests))) // it drops the requests of a client that has gone
	return err
}
