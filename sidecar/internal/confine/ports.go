//go:build linux

package confine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/ports"
)

// portCovers keeps the ports of other devices covered. The sidecar sends a new list before each grant of a device
// with a port, and waits until the covers match it.
type portCovers struct {
	network *Network
	stream  *jobnet.Stream // on which the first list has come; nil if no device has a port

	mu      sync.Mutex // held while the covers change
	list    jobnet.PortList
	covered map[string]*os.File // by path, the file below the cover; it is open as O_PATH
}

// planCovers asks the sidecar for the ports, and adds those of other devices to the plan.
func (c *portCovers) planCovers() error {
	n := c.network
	var stream *jobnet.Stream
	err := n.sidecar.retryDuringRestart(n.ctx, func(ctx context.Context) (err error) {
		stream, c.list, err = c.openStream(ctx)
		return err
	})
	if err != nil {
		return fmt.Errorf("ask the sidecar for the ports of devices: %w", err)
	}
	if c.list.Devices == nil && slices.ContainsFunc(c.list.Own, ports.MayNamePort) {
		n.cfg.Say("%s does not cover the ports of other devices, because the sidecar does not know them. Its log says why", n.cfg.Mode.Label())
	}
	if !slices.ContainsFunc(c.listPaths(), ports.MayNamePort) {
		return stream.Close()
	}
	c.stream = stream
	for _, path := range ports.ListForeign(c.list.Devices, c.list.Own) {
		if c.noteCover(path) {
			n.plan.Ports = append(n.plan.Ports, path)
		}
	}
	return nil
}

// openStream returns the stream with its first list, which is not acknowledged yet.
func (c *portCovers) openStream(ctx context.Context) (*jobnet.Stream, jobnet.PortList, error) {
	stream, err := c.network.sidecar.openStream(ctx, jobnet.ConnectRequest{WatchPorts: &jobnet.WatchPortsRequest{}})
	if err != nil {
		return nil, jobnet.PortList{}, err
	}
	list, err := receivePortList(ctx, stream)
	if err != nil {
		stream.Close()
		return nil, list, err
	}
	return stream, list, nil
}

func receivePortList(ctx context.Context, stream *jobnet.Stream) (jobnet.PortList, error) {
	defer context.AfterFunc(ctx, func() { stream.Close() })()
	var response jobnet.PortsResponse
	if err := stream.Receive(&response); err != nil {
		return jobnet.PortList{}, err
	}
	if response.Ports == nil {
		return jobnet.PortList{}, errors.New("the sidecar has rejected the request")
	}
	return *response.Ports, nil
}

func (c *portCovers) listPaths() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Concat(slices.Collect(maps.Values(c.list.Devices))...)
}

// noteCover reports false if the port is gone.
func (c *portCovers) noteCover(path string) bool {
	below, err := os.OpenFile(path, unix.O_PATH, 0) // this does not reach the driver
	if err == nil {
		c.covered[path] = below
	}
	return err == nil
}

func (c *portCovers) forgetCover(path string) {
	c.covered[path].Close()
	delete(c.covered, path)
}

// mountForPorts runs in the namespace.
func (m mounter) mountForPorts(paths []string) error {
	for _, path := range paths {
		if err := m.coverPort(path); err != nil {
			return err
		}
	}
	return nil
}

// coverPort uses the file of a socket, which not even root can open. /dev/null would accept the job's writes,
// and so hide its mistake.
func (m mounter) coverPort(path string) error {
	err := m.coverWithNew(path, func(name string) error { return unix.Mknod(name, unix.S_IFSOCK|0o666, 0) })
	if _, statErr := os.Stat(path); err == nil || errors.Is(statErr, fs.ErrNotExist) {
		return nil
	}
	return fmt.Errorf("the job can open %s, the port of another device, because it gets no mount there: %w", path, err)
}

// watchPorts follows the lists of the sidecar, and the ports that are plugged in, until the job ends.
func (c *portCovers) watchPorts() {
	n := c.network
	if c.stream == nil {
		return
	}
	if !n.mounts.hasNamespace() {
		c.stream.Close()
		return
	}
	n.running.Go(c.followSidecar)
	err := n.watchFolders(func() []string { return listFoldersAbove(c.listPaths()) }, c.updateCovers)
	if err != nil {
		n.cfg.Say("%s covers the port of another device only some seconds after it was plugged in: %v", n.cfg.Mode.Label(), err)
	}
}

// followSidecar opens a new stream whenever one ends. Meanwhile the covers stay as they are.
func (c *portCovers) followSidecar() {
	n := c.network
	c.applyLists(c.stream)
	for clock.Wait(n.ctx, n.cfg.Clock, sidecarPause) == nil {
		stream, list, err := c.openStream(n.ctx)
		if err == nil {
			c.setList(list)
			c.applyLists(stream)
		}
	}
}

// applyLists acknowledges the present list and each later one, once the covers match it. It closes the stream.
func (c *portCovers) applyLists(stream *jobnet.Stream) {
	defer stream.Close()
	for {
		c.updateCovers()
		if stream.Send(jobnet.PortsAcknowledgement{}) != nil {
			return
		}
		list, err := receivePortList(c.network.ctx, stream)
		if err != nil {
			return
		}
		c.setList(list)
	}
}

// setList keeps the devices that are known, if the sidecar has restarted and cannot reach the authority.
func (c *portCovers) setList(list jobnet.PortList) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list.Own = list.Own
	if list.Devices != nil {
		c.list.Devices = list.Devices
	}
}

// updateCovers makes the covers match the list, and the ports that exist now.
func (c *portCovers) updateCovers() {
	c.mu.Lock()
	defer c.mu.Unlock()
	supervisor := mounter{coverFile: c.network.handshaker.inJob.coverFile}
	wanted := ports.ListForeign(c.list.Devices, c.list.Own)
	for path, below := range c.covered {
		switch {
		case isDeleted(below): // its cover has gone with it
			c.forgetCover(path)
		case !slices.Contains(wanted, path):
			c.forgetCover(path)
			c.reportFailure(path, c.uncoverPort(path))
		}
	}
	for _, path := range wanted {
		if c.covered[path] == nil && c.noteCover(path) {
			c.reportFailure(path, supervisor.coverPort(path))
		}
	}
}

func (c *portCovers) uncoverPort(path string) error {
	if err := c.network.handshaker.inJob.uncoverFile(path); err != nil {
		return fmt.Errorf("the job cannot open the port %s, because its cover stays: %w. Acquire its device before the confined job starts", path, err)
	}
	return nil
}

// isDeleted does not compare inodes, because a new pty has the inode of the former one with its name.
func isDeleted(f *os.File) bool {
	var stat unix.Stat_t
	return unix.Fstat(int(f.Fd()), &stat) != nil || stat.Nlink == 0
}

func (c *portCovers) reportFailure(path string, err error) {
	if err != nil && !errors.Is(err, errSupervisorEnded) {
		c.network.explainer.sayOnce("ports", path, c.network.cfg.Mode.Label()+": "+err.Error())
	}
}

func (c *portCovers) close() {
	if c.stream != nil {
		c.stream.Close()
	}
	for path := range c.covered {
		c.forgetCover(path)
	}
}
