package client

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/confine/control"
)

// listenTimeout bounds the wait for a sidecar that is asked to listen in a container.
const listenTimeout = 30 * time.Second

// CheckAddresses returns an error if a base URL or an address of the hold does not lead to the sidecar
// from this process. That can happen in a container, and does not affect the lease.
func (h *Hold) CheckAddresses() error {
	if err := h.checkLoopbackAddresses(); err != nil {
		return err
	}
	for _, part := range h.Parts() {
		addresses := part.Addresses()
		for _, provider := range slices.Sorted(maps.Keys(addresses)) {
			if path := addresses[provider]; isMissingSocket(path) {
				return fmt.Errorf("the socket of provider %q is not in the file system of this job, so connections to it fail. Mount %s into the container, at the same path", provider, filepath.Dir(path))
			}
		}
	}
	return nil
}

func isMissingSocket(address string) bool {
	if !filepath.IsAbs(address) {
		return false
	}
	_, err := os.Stat(address)
	return errors.Is(err, fs.ErrNotExist)
}

func (h *Hold) checkLoopbackAddresses() error {
	if !h.c.dialsLoopback() {
		return nil
	}
	h.mu.Lock()
	last, err := h.last, h.listenErr
	h.mu.Unlock()
	if err != nil {
		return fmt.Errorf("this job has another network than its sidecar, and the sidecar cannot listen there on %w. "+
			"Connections to that address do not reach the provider. Use the network of the machine, or start a sidecar in the container", err)
	}
	isOlderSidecar := last.GetNetworkNamespace() == 0
	if isOlderSidecar && slices.ContainsFunc(listLoopbackAddresses(last), jobnet.IsUnused) {
		return errors.New("this job has another network than its sidecar, which is too old to listen there. " +
			"Its base URLs and addresses refuse every connection. Upgrade the sidecar, or use the network of the machine")
	}
	return nil
}

// dialsLoopback is false if the connections of a hold take another way to the sidecar.
func (c *Client) dialsLoopback() bool { return c.proxy == nil && !c.isConfined() }

// listenInContainer asks the sidecar to listen in the network namespace of this process, if it has another
// one. CheckAddresses returns a failure, because a job may need only the lease.
func (h *Hold) listenInContainer(ctx context.Context, m *pb.HoldEvent) {
	if m.GetNetworkNamespace() == 0 || m.GetFinal() || !h.c.dialsLoopback() {
		return
	}
	own := h.c.namespace()
	if own == 0 || own == m.GetNetworkNamespace() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, listenTimeout)
	defer cancel()
	var first error
	for _, part := range append([]*pb.HoldEvent{m}, m.GetMore()...) {
		for _, at := range listLoopbackAddresses(part) {
			err := jobnet.Listen(ctx, h.c.dial, jobnet.Request{HoldKey: part.GetHoldKey(), Address: at, Namespace: own})
			if err != nil && first == nil {
				first = fmt.Errorf("%s: %w", at, err)
			}
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.listenErr = first
}

func listLoopbackAddresses(m *pb.HoldEvent) []netip.AddrPort {
	values := slices.AppendSeq(slices.Collect(maps.Values(m.GetBaseUrls())), maps.Values(m.GetAddresses()))
	if len(m.GetHosts()) > 0 {
		values = append(values, m.GetHostsProxy())
	}
	return control.ParseAddresses(values)
}
