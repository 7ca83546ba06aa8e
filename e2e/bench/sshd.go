package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
)

// sshdConfig admits only the key of this run. Its arguments are a folder and the address to listen on.
const sshdConfig = `ListenAddress %[2]s
HostKey %[1]s/host_key
AuthorizedKeysFile %[1]s/user_key.pub
AuthenticationMethods publickey
StrictModes no
PidFile none
Subsystem sftp internal-sftp
`

// sshConfig names that server "target". Its arguments are the folder, the host and the port.
const sshConfig = `Host target
HostName %[2]s
Port %[3]s
IdentityFile %[1]s/user_key
IdentitiesOnly yes
IdentityAgent none
UserKnownHostsFile %[1]s/known_hosts
StrictHostKeyChecking accept-new
BatchMode yes
`

// sshServer is OpenSSH on the loopback.
type sshServer struct {
	*server
	clientConfig string // file for -F
}

func startSSHServer(ctx context.Context, l *lab) (*sshServer, error) {
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	for _, key := range []string{"host_key", "user_key"} {
		keygen := exec.CommandContext(ctx, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", filepath.Join(l.dir, key))
		if out, err := keygen.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("%s: %w: %s", keygen, err, out)
		}
	}
	host, port, _ := net.SplitHostPort(address) // a listener has made it
	serverConfig, clientConfig := filepath.Join(l.dir, "sshd_config"), filepath.Join(l.dir, "ssh_config")
	err = errors.Join(
		os.WriteFile(serverConfig, fmt.Appendf(nil, sshdConfig, l.dir, address), 0o600),
		os.WriteFile(clientConfig, fmt.Appendf(nil, sshConfig, l.dir, host, port), 0o600),
	)
	if err != nil {
		return nil, err
	}
	if os.Geteuid() == 0 { // as root, sshd needs this folder, which only its service makes
		if err := os.MkdirAll("/run/sshd", 0o755); err != nil {
			return nil, err
		}
	}
	program, err := exec.LookPath("sshd")
	if err != nil {
		program = "/usr/sbin/sshd" // Debian has this folder in the PATH of root only
	}
	l.noteVersion("OpenSSH", "ssh", "-V")
	s, err := l.startServer(ctx, address, program, "-D", "-e", "-f", serverConfig)
	return &sshServer{server: s, clientConfig: clientConfig}, err
}
