package slowdisk

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// Disk is a mounted file system.
type Disk struct {
	server *fuse.Server

	mu      sync.Mutex
	delay   time.Duration
	changed chan struct{} // closed and replaced at each call of Delay
	delayed int
}

// Mount shows the directory backing at the directory at, to every user.
func Mount(backing, at string) (*Disk, error) {
	var stat syscall.Stat_t
	if err := syscall.Stat(backing, &stat); err != nil {
		return nil, fmt.Errorf("mount slow disk: %w", err)
	}
	d := &Disk{changed: make(chan struct{})}
	root := &node{disk: d, LoopbackNode: &fs.LoopbackNode{RootData: &fs.LoopbackRoot{Path: backing, Dev: uint64(stat.Dev)}}}
	root.RootData.RootNode = root
	server, err := fs.Mount(at, root, &fs.Options{DirectMount: true, AllowOther: true, Name: "slowdisk"})
	if err != nil {
		return nil, fmt.Errorf("mount slow disk: %w", err)
	}
	d.server = server
	return d, nil
}

// Unmount ends the delay, and removes the mount.
func (d *Disk) Unmount() {
	d.Delay(0)
	_ = d.server.Unmount() // busy while a process has files open: the namespace ends it
}

// Delay sets how long each later sync of a file or a directory takes. The syncs that wait now return.
func (d *Disk) Delay(delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.delay = delay
	close(d.changed)
	d.changed = make(chan struct{})
}

// Delayed counts the syncs that had to wait.
func (d *Disk) Delayed() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.delayed
}

// delaySync takes no context, because any signal to the caller cancels that. A real sync ignores signals.
func (d *Disk) delaySync() {
	d.mu.Lock()
	delay := d.delay
	changed := d.changed
	if delay > 0 {
		d.delayed++
	}
	d.mu.Unlock()

	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-changed:
	}
}

// node is a file or a directory of a Disk.
type node struct {
	*fs.LoopbackNode
	disk *Disk
}

var (
	_ fs.NodeFsyncer        = (*node)(nil)
	_ fs.NodeOpendirHandler = (*node)(nil)
	_ fs.NodeWrapChilder    = (*node)(nil)
)

// WrapChild implements fs.NodeWrapChilder.
func (n *node) WrapChild(_ context.Context, ops fs.InodeEmbedder) fs.InodeEmbedder {
	loopback, ok := ops.(*fs.LoopbackNode)
	if !ok {
		return ops
	}
	return &node{LoopbackNode: loopback, disk: n.disk}
}

// Fsync implements fs.NodeFsyncer.
func (n *node) Fsync(ctx context.Context, f fs.FileHandle, flags uint32) syscall.Errno {
	n.disk.delaySync()
	if h, ok := f.(fs.FileFsyncer); ok {
		return h.Fsync(ctx, flags)
	}
	return fs.OK
}

// directory is an open directory without a sync of its own, so that go-fuse calls node.Fsync.
type directory interface {
	fs.FileReaddirenter
	fs.FileSeekdirer
	fs.FileReleasedirer
}

// OpendirHandle implements fs.NodeOpendirHandler.
func (n *node) OpendirHandle(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	handle, fuseFlags, errno := n.LoopbackNode.OpendirHandle(ctx, flags)
	if errno != fs.OK {
		return nil, 0, errno
	}
	return struct{ directory }{handle.(directory)}, fuseFlags, fs.OK
}
