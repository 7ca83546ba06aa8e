//go:build linux

package toolwrap

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// The messages of one connection, in order:
//
//	run     the Job; a run that does not serve this caller closes instead
//	wrapper one byte that asks for a helper; it closes instead for a call that stays inside
//	wrapper the kind of the call, with its descriptors
//	wrapper one byte for each signal
//	helper  the wait status

// Address is the abstract SEQPACKET socket in the job's network at which its run serves the wrappers.
const Address = "@forgeyard-tools"

var (
	errBadMessage      = errors.New("the run and its wrapper do not understand each other")
	errForeignListener = errors.New("another user listens at " + Address)
)

const (
	confinedMode = "confined"
	fencedMode   = "fenced"
	maxJobBytes  = len(confinedMode) + len(" 65535")*math.MaxUint16
)

// Encode returns the first message of a connection.
func (j Job) Encode() []byte { return []byte(strings.Join(j.formatWords(), " ")) }

func (j Job) formatWords() []string {
	words := []string{fencedMode, strconv.Itoa(j.SidecarPID)}
	if j.IsConfined {
		words[0] = confinedMode
	}
	for _, port := range j.Ports {
		words = append(words, strconv.Itoa(int(port)))
	}
	return words
}

func parseJob(words []string) (Job, error) {
	if len(words) < 2 || !slices.Contains([]string{confinedMode, fencedMode}, words[0]) {
		return Job{}, errBadMessage
	}
	sidecar, err := strconv.Atoi(words[1])
	if err != nil {
		return Job{}, errBadMessage
	}
	job := Job{IsConfined: words[0] == confinedMode, SidecarPID: sidecar}
	for _, word := range words[2:] {
		port, err := strconv.ParseUint(word, 10, 16)
		if err != nil {
			return Job{}, errBadMessage
		}
		job.Ports = append(job.Ports, uint16(port))
	}
	return job, nil
}

type callKind byte

const (
	runTool callKind = iota + 1
	// testSetuid has no arguments. It succeeds if setuid programs work outside all runs.
	testSetuid
)

// call is what a wrapper asks of a helper.
type call struct {
	kind      callKind
	args, env []string
	files     [3]int // standard input, output and error
	folder    int    // the working directory
}

// callDescriptors counts files, folder, and the file with args and env.
const callDescriptors = 5

// encodeStrings separates by NUL, which neither an argument nor a variable can contain.
func (c call) encodeStrings() string {
	return strings.Join(slices.Concat([]string{strconv.Itoa(len(c.args))}, c.args, c.env), "\x00")
}

func (c *call) decodeStrings(text string) error {
	first, rest, _ := strings.Cut(text, "\x00")
	words := strings.Split(rest, "\x00")
	count, err := strconv.ParseUint(first, 10, 31)
	if err != nil || int(count) > len(words) {
		return errBadMessage
	}
	c.args = words[:count]
	c.env = words[count:]
	return nil
}

// socket is a blocking SEQPACKET socket. Package net would make the supervisor of every run larger.
type socket int

func (s socket) close() { unix.Close(int(s)) }

func (s socket) send(message []byte, descriptors ...int) error {
	var rights []byte
	if len(descriptors) > 0 {
		rights = unix.UnixRights(descriptors...)
	}
	for {
		err := unix.Sendmsg(int(s), message, rights, nil, unix.MSG_NOSIGNAL)
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// receive returns io.EOF when the other end is closed.
func (s socket) receive(maxBytes int) (message []byte, descriptors []int, _ error) {
	const descriptorBytes = 4
	message = make([]byte, maxBytes)
	rights := make([]byte, unix.CmsgSpace(callDescriptors*descriptorBytes))
	for {
		n, rightsBytes, _, _, err := unix.Recvmsg(int(s), message, rights, unix.MSG_CMSG_CLOEXEC)
		switch {
		case errors.Is(err, unix.EINTR), errors.Is(err, unix.ECONNRESET):
			continue // the other end has left a signal unread; its own last message still follows
		case err != nil:
			return nil, nil, err
		case n == 0:
			return nil, nil, io.EOF
		}
		if controls, _ := unix.ParseSocketControlMessage(rights[:rightsBytes]); len(controls) > 0 {
			descriptors, _ = unix.ParseUnixRights(&controls[0]) // the caller checks their number
		}
		return message[:n], descriptors, nil
	}
}

// connectToRun fails if no run serves this process.
func connectToRun() (socket, Job, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, Job{}, err
	}
	run := socket(fd)
	job, err := run.connectAndReadJob()
	if err != nil {
		run.close()
	}
	return run, job, err
}

func (s socket) connectAndReadJob() (Job, error) {
	if err := unix.Connect(int(s), &unix.SockaddrUnix{Name: Address}); err != nil {
		return Job{}, err
	}
	listener, err := unix.GetsockoptUcred(int(s), unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return Job{}, err
	}
	if listener.Uid != 0 && int(listener.Uid) != os.Geteuid() { // it would get the job's environment
		return Job{}, errForeignListener
	}
	message, _, err := s.receive(maxJobBytes)
	if err != nil {
		return Job{}, err
	}
	return parseJob(strings.Fields(string(message)))
}

// callHelper forwards signals until the helper has ended, and returns the status of the call.
func (s socket) callHelper(c call, signals <-chan os.Signal) (syscall.WaitStatus, error) {
	if err := s.send([]byte{1}); err != nil {
		return 0, fmt.Errorf("ask the run for a helper: %w", err)
	}
	if err := s.sendCall(c); err != nil {
		return 0, fmt.Errorf("pass the call to the run's helper: %w", err)
	}
	ended := make(chan struct{})
	defer close(ended)
	go s.sendSignals(signals, ended)
	message, _, err := s.receive(statusBytes)
	if err != nil {
		return 0, fmt.Errorf("the run's helper has ended without a result: %w", err)
	}
	if len(message) != statusBytes {
		return 0, errBadMessage
	}
	_, _, _ = s.receive(1) // until the helper exits: the run would count it as left over by the job
	return syscall.WaitStatus(binary.BigEndian.Uint32(message)), nil
}

func (s socket) sendSignals(signals <-chan os.Signal, ended <-chan struct{}) {
	for {
		select {
		case sig := <-signals:
			_ = s.send([]byte{byte(sig.(syscall.Signal))}) // the helper may have ended
		case <-ended:
			return
		}
	}
}

const statusBytes = 4

func (s socket) sendStatus(status syscall.WaitStatus) error {
	return s.send(binary.BigEndian.AppendUint32(nil, uint32(status)))
}

// sendCall puts the arguments and the environment into a file, because they can exceed the size of a message.
func (s socket) sendCall(c call) error {
	fd, err := unix.MemfdCreate("call", unix.MFD_CLOEXEC)
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(fd), "call")
	defer file.Close()
	if _, err := file.WriteString(c.encodeStrings()); err != nil {
		return err
	}
	return s.send([]byte{byte(c.kind)}, c.files[0], c.files[1], c.files[2], c.folder, fd)
}

func (s socket) receiveCall() (call, error) {
	message, descriptors, err := s.receive(1)
	if err != nil {
		return call{}, err
	}
	if len(descriptors) != callDescriptors {
		return call{}, errBadMessage
	}
	file := os.NewFile(uintptr(descriptors[4]), "call")
	defer file.Close()
	text, err := io.ReadAll(io.NewSectionReader(file, 0, math.MaxInt32))
	if err != nil {
		return call{}, err
	}
	c := call{kind: callKind(message[0]), files: [3]int(descriptors), folder: descriptors[3]}
	err = c.decodeStrings(string(text))
	return c, err
}
