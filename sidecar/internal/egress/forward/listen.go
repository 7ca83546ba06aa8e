package forward

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"path/filepath"

	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Ports of listeners lie below those that the kernel gives to clients.
const (
	firstPort = 10000
	ports     = 20000
)

// listenAttempts is how many addresses are tried: a service that listens on every
// address may have the port of one.
const listenAttempts = 8

// SocketName is how many bytes the name of a socket adds to Config.Dir.
const SocketName = 1 + 2*socketDigits

const socketDigits = 8

// listenOnDerivedAddress makes a loopback port for a tcp provider and a socket for a unix one.
// Both are derived from the secret key of the hold, so they are the same after a restart of the
// sidecar.
func (f *Forwarder) listenOnDerivedAddress(network string, key ownership.Key, provider string) (net.Listener, delivery.Source, error) {
	var errs []error
	for n := range listenAttempts {
		sum := sha256.Sum256(fmt.Appendf(nil, "forgeyard-listener-v1\x00%s\x00%s\x00%d", key.Secret(), provider, n))
		address := filepath.Join(f.cfg.Dir, hex.EncodeToString(sum[:socketDigits]))
		if network == "tcp" {
			address = loopbackAddressFromHash(sum)
		}
		l, queue, err := f.cfg.Listen(network, address)
		if err == nil {
			return l, queue, nil
		}
		errs = append(errs, err)
	}
	return nil, nil, errors.Join(errs...)
}

func listenPlainly(network, address string) (net.Listener, delivery.Source, error) {
	socket, err := net.Listen(network, address)
	if err != nil {
		return nil, nil, err
	}
	l := delivery.NewListener(socket.(delivery.ListenerSocket))
	return l, l, nil
}

// loopbackAddressFromHash picks one of sixteen million loopback addresses, so that two holds rarely
// collide.
func loopbackAddressFromHash(sum [sha256.Size]byte) string {
	port := firstPort + int(binary.BigEndian.Uint16(sum[4:]))%ports
	return fmt.Sprintf("127.%d.%d.%d:%d", 1+sum[0]%254, sum[1], 1+sum[2]%254, port)
}
