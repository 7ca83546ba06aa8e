package ports

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Device numbers, from Documentation/admin-guide/devices.txt of Linux.
const (
	memoryMajor   = 1 // null, zero, urandom and others
	terminalMajor = 4 // its minor 0 is the current virtual console
	aliasMajor    = 5 // tty, console and ptmx
	miscMajor     = 10
	firstPtyMajor = 136
	lastPtyMajor  = 143
)

// deviceNumber identifies a character device, by whichever file it is reached.
type deviceNumber struct {
	major, minor uint32
	fileSystem   uint64 // of a pty, because each container numbers its own from 0
}

// leadsToOneDevice is false for the services of the kernel that all processes share.
func (d deviceNumber) leadsToOneDevice() bool {
	switch d.major {
	case memoryMajor, aliasMajor:
		return false
	case terminalMajor:
		return d.minor != 0
	case miscMajor:
		const (
			hwrng       = 183
			tun         = 200
			fuse        = 229
			kvm         = 232
			loopControl = 237
			vhostNet    = 238
			vhostVsock  = 241
		)
		return !slices.Contains([]uint32{hwrng, tun, fuse, kvm, loopControl, vhostNet, vhostVsock}, d.minor)
	}
	return true
}

// readDeviceNumber follows symbolic links. It reports false if the file is not a port.
func readDeviceNumber(path string) (deviceNumber, bool) {
	var stat unix.Stat_t
	if unix.Stat(path, &stat) != nil || stat.Mode&unix.S_IFMT != unix.S_IFCHR {
		return deviceNumber{}, false
	}
	d := deviceNumber{major: unix.Major(uint64(stat.Rdev)), minor: unix.Minor(uint64(stat.Rdev))}
	if firstPtyMajor <= d.major && d.major <= lastPtyMajor {
		d.fileSystem = uint64(stat.Dev)
	}
	return d, d.leadsToOneDevice()
}

// port is a character device that a label names.
type port struct {
	label  string // the value of that label
	file   string // the same without symbolic links
	number deviceNumber
}

// resolvePort reports false if the path does not lead to a port now.
func resolvePort(path string) (port, bool) {
	number, isPort := readDeviceNumber(path)
	if !isPort || dependsOnProcess(path) {
		return port{}, false
	}
	file, err := filepath.EvalSymlinks(path)
	return port{label: path, file: file, number: number}, err == nil
}

// dependsOnProcess reports whether a path leads each process to a file of its own, as /dev/stdin does.
func dependsOnProcess(path string) bool {
	isPrefix := func(prefix string) bool { return strings.HasPrefix(filepath.Clean(path), prefix) }
	return slices.ContainsFunc([]string{"/dev/std", "/dev/fd/", "/proc/"}, isPrefix)
}

func resolvePorts(paths []string) (found []port) {
	for _, path := range paths {
		if p, isPort := resolvePort(path); isPort {
			found = append(found, p)
		}
	}
	return found
}

// IsAbsent reports whether a path leads to nothing that this process sees.
func IsAbsent(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)
}

// MayNamePort reports whether a path leads to a port, or a port may appear there later.
func MayNamePort(path string) bool {
	_, isPort := resolvePort(path)
	return isPort || IsAbsent(path)
}

// resolver is resolvePort, or a table in a test.
type resolver func(path string) (port, bool)

// identity is equal for two paths that mean the same port. An absent one is known only by its text.
type identity struct {
	number deviceNumber
	text   string
}

func (resolve resolver) identifyPath(path string) identity {
	if p, isPort := resolve(path); isPort {
		return identity{number: p.number}
	}
	return identity{text: filepath.Clean(path)}
}

// DropSharedPaths returns, by scope, the paths that no other device has. What several devices share, such as the
// relay board of a rack, belongs to none of them.
func DropSharedPaths(devices map[string][]string) map[string][]string {
	return resolver(resolvePort).dropSharedPaths(devices)
}

func (resolve resolver) dropSharedPaths(devices map[string][]string) map[string][]string {
	identities := map[string]identity{}
	owners := map[identity]string{}
	isShared := map[identity]bool{}
	for device, paths := range devices {
		for _, path := range paths {
			id := resolve.identifyPath(path)
			identities[path] = id
			if owner, isTaken := owners[id]; isTaken && owner != device {
				isShared[id] = true
			}
			owners[id] = device
		}
	}
	exclusive := map[string][]string{}
	for device, paths := range devices {
		exclusive[device] = slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return isShared[identities[path]] })
	}
	return exclusive
}

// ListForeign returns the files of the ports that exist now, in order and without symbolic links. It leaves out
// those to which a path of own leads. devices has the paths of each device.
func ListForeign(devices map[string][]string, own []string) []string {
	return resolver(resolvePort).listForeign(devices, own)
}

func (resolve resolver) listForeign(devices map[string][]string, own []string) (files []string) {
	isOwn := map[identity]bool{}
	for _, path := range own {
		isOwn[resolve.identifyPath(path)] = true
	}
	for _, paths := range resolve.dropSharedPaths(devices) {
		for _, path := range paths {
			if p, isPort := resolve(path); isPort && !isOwn[identity{number: p.number}] {
				files = append(files, p.file)
			}
		}
	}
	slices.Sort(files)
	return slices.Compact(files)
}
