package devices_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const labFiles = "../../../deploy/config/lab/"

// labWiring gives each machine a network of its own. The authority and the laptop are at 192.0.2.1.
// The test stands in for apt-get, for systemd and for the power switch, which writes to the log of its board.
const labWiring = `
ip link add lab up type bridge
ip address add 192.0.2.1/24 dev lab
for machine in lab-1:11 lab-2:12 ci-1:21 ci-2:22; do
    name=${machine%:*} address=192.0.2.${machine#*:}
    ip netns add $name
    ip link add $name up master lab type veth peer name eth0 netns $name
    ip -n $name link set lo up
    ip -n $name address add $address/24 dev eth0
    ip -n $name link set eth0 up
    echo $address $name >>/etc/hosts
done
mkdir -p /run/bin /run/lock /run/sshd /etc/forgeyard /etc/systemd/system
ln -s /bin/true /run/bin/apt-get
ln -s /bin/true /run/bin/systemctl
printf '#!/bin/sh\necho "$6" >>"/run/$MACHINE/board-$4"\n' >/run/bin/uhubctl
chmod +x /run/bin/uhubctl`

// ser2netWithOwnPorts gives ser2net the /dev of its host, because both hosts use the same paths.
const ser2netWithOwnPorts = `exec unshare --mount sh -ec '
mkdir -p /run/$MACHINE/dev/pts
mount --bind /dev/pts /run/$MACHINE/dev/pts
mount --rbind /run/$MACHINE/dev /dev
mount -t tmpfs locks /run/lock
exec ser2net -n -c /etc/ser2net.yaml'`

// remoteLab is the lab of the guide: two hosts with two boards each, and two runners.
type remoteLab struct {
	*lab
	sidecars map[string]*cluster.Sidecar
	services map[string][]*exec.Cmd
	// boardLogs are files with a line for each switch of the power, and for the bytes that have arrived.
	boardLogs []string
}

// startRemoteLab returns nil outside the namespaces of the test.
func startRemoteLab(t *testing.T) *remoteLab {
	for _, program := range []string{"ser2net", "nft", "python3", "sshd"} {
		requireProgram(t, program)
	}
	if !ownnet.Enter(t) {
		return nil
	}
	ownnet.CoverFolders(t, "etc")
	requireSuccess(t, exec.Command("sh", "-euc", labWiring))
	inventory := readLabFile[map[string][]map[string]any](t, "inventory.yaml")
	l := &remoteLab{
		lab:      startLab(t, cluster.Serving{Address: net.IPv4(192, 0, 2, 1)}, inventory["devices"]...),
		sidecars: map[string]*cluster.Sidecar{},
		services: map[string][]*exec.Cmd{},
	}
	for _, host := range []string{"lab-1", "lab-2"} {
		l.plugBoards(host)
		requireSuccess(t, l.prepareShellOn(host, "cd "+labFiles+"\n"+readBlockOf(t, "labs.md", "Set up a host")))
		l.startServices(host)
		l.startSidecar(host, "host.yaml")
	}
	l.startSidecar("ci-1", "runner.yaml")
	l.startSidecar("ci-2", "runner.yaml")
	return l
}

func readLabFile[T any](t *testing.T, name string) (content T) {
	t.Helper()
	text, err := os.ReadFile(labFiles + name)
	require.NoError(t, err)
	require.NoError(t, yaml.Unmarshal(text, &content))
	return content
}

func requireSuccess(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

func (l *remoteLab) prepareShellOn(machine, script string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(l.t.Context(), "nsenter", "--net=/run/netns/"+machine, "bash", "-ec", script, "bash")
	cmd.Args = append(cmd.Args, args...)
	cmd.Env = []string{
		"PATH=/run/bin:" + l.Bin + ":/usr/sbin:/usr/bin:/sbin:/bin",
		"HOME=" + l.Dir,
		"MACHINE=" + machine,
		"FORGEYARD_SOCKET=" + l.Dir + "/" + machine + "/local.sock",
	}
	return cmd
}

func (l *remoteLab) startSidecar(machine, file string) {
	config := readLabFile[map[string]any](l.t, file)
	config["session"] = map[string]any{"grace": "0s"} // else the default times, for which the guide states its own
	node := l.StartSidecar(cluster.SidecarConfig{
		Node:    machine,
		Network: "/run/netns/" + machine,
		Via:     strings.Replace(l.Authority.Nodes, "127.0.0.1", "192.0.2.1", 1),
		More:    config,
	})
	l.sidecars[machine] = node
}

func (l *remoteLab) startServices(host string) {
	l.startService(host, "4002", ser2netWithOwnPorts)
	command := regexp.MustCompile(`ExecStart=(.*)`).FindStringSubmatch(poll.ReadText("/etc/systemd/system/outlet@.service"))[1]
	for _, outlet := range []string{"1", "2"} {
		l.startService(host, "500"+outlet, "exec "+strings.ReplaceAll(command, "%i", outlet))
	}
}

func (l *remoteLab) startService(machine, port, script string) {
	cmd := l.prepareShellOn(machine, script)
	require.NoError(l.t, cmd.Start())
	l.services[machine] = append(l.services[machine], cmd)
	l.t.Cleanup(func() { l.killServices(machine) })
	l.waitUntil(machine+" listens on "+port, func() bool {
		return requireSuccess(l.t, l.prepareShellOn(machine, "ss -Hltn sport = "+port)) != ""
	})
}

func (l *remoteLab) killServices(machine string) {
	for _, cmd := range l.services[machine] {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	delete(l.services, machine)
}

// setLink takes "up" or "down".
func (l *remoteLab) setLink(machine, state string) {
	requireSuccess(l.t, exec.Command("ip", "link", "set", machine, state))
}

func (l *remoteLab) plugBoards(host string) {
	require.NoError(l.t, os.MkdirAll("/run/"+host+"/dev/serial/by-id", 0o755))
	for i, path := range regexp.MustCompile(`/dev/serial/[^,]+`).FindAllString(poll.ReadText(labFiles+"ser2net.yaml"), -1) {
		board, line := openPty(l.t)
		requireSuccess(l.t, exec.Command("stty", "-F", line.Name(), "raw", "-echo"))
		require.NoError(l.t, os.Symlink(line.Name(), "/run/"+host+path))
		log, err := os.OpenFile(fmt.Sprintf("/run/%s/board-%d", host, i+1), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		require.NoError(l.t, err)
		l.boardLogs = append(l.boardLogs, log.Name())
		go playBoard(board, log)
	}
}

// playBoard reads at 115200 baud, and responds to each line with "ready". It logs the other bytes as "byte N",
// but a repeated one only once for each read.
func playBoard(board, log *os.File) {
	defer log.Close()
	const timePerByte = time.Second / 11520
	buffer := make([]byte, 512)
	due := time.Now()
	for {
		n, err := board.Read(buffer)
		if err != nil {
			return
		}
		for _, b := range slices.Compact(buffer[:n]) {
			if b == '\n' {
				fmt.Fprintln(board, "ready")
			} else {
				fmt.Fprintln(log, "byte", b)
			}
		}
		if n < len(buffer) { // Otherwise it catches up after a pause of the machine, as a real line would.
			due = time.Now()
		}
		due = due.Add(time.Duration(n) * timePerByte)
		<-time.After(time.Until(due))
	}
}
