package resethook_test

import (
	"bufio"
	"context"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// resetting is a hook that connects to the device, says its epoch there, and
// has reset it when the device says so.
const resetting = `exec 3<>"/dev/tcp/$1/$2"; echo "reset under $FORGEYARD_EPOCH" >&3; read -r answer <&3; [ "$answer" = ok ]`

// configureReset makes resetting the hook of all devices.
func configureReset(t *testing.T, args []string) []sidecar.CleaningConfig {
	exectest.SkipIfShort(t)
	command := append([]string{"/bin/bash", "-c", resetting, "hook"}, args...)
	return []sidecar.CleaningConfig{{Match: "acme/device:*", Command: command, Timeout: patience}}
}

// connection is one to the device, with what it says first.
type connection struct {
	net.Conn
	first string
}

// device accepts connections from whoever gets through.
func device(t *testing.T) (url string, args []string, conns <-chan connection) {
	t.Helper()
	w := newWitness(t)
	out := make(chan connection, 16)
	go func() {
		for {
			c, err := w.l.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { c.Close() })
			line, _ := bufio.NewReader(c).ReadString('\n') // what came is what counts
			out <- connection{c, line}
		}
	}()
	return "tcp://" + w.l.Addr().String(), w.args, out
}

func next(t *testing.T, conns <-chan connection) connection {
	t.Helper()
	select {
	case c := <-conns:
		return c
	case <-time.After(patience):
		require.FailNow(t, "nobody connects to the device")
		return connection{}
	}
}

// TestFC82_ADelayedCommandDuringTheResetIsRefused: the job has given the device
// back, and something that it left behind goes on.
//
// Field case FC-82: A device was offered while it was still being cleaned
// (https://bugs.launchpad.net/nova/+bug/1974070), or given out dirty
// (https://github.com/jenkinsci/lockable-resources-plugin/issues/560).
// Here: The device stays closed until its reset hook has succeeded, otherwise it goes into quarantine. A delayed
// command of the former holder is refused during the reset.
func TestFC82_ADelayedCommandDuringTheResetIsRefused(t *testing.T) {
	t.Parallel()
	url, args, conns := device(t)
	s := sidecartest.Start(t, sidecartest.Options{
		Providers: []sidecar.ProviderConfig{{Name: "console", URL: url}},
		Cleaning:  configureReset(t, args),
	})
	c, err := client.Dial(s.Socket)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	hold, err := c.Acquire(t.Context(), pixel(t))
	require.NoError(t, err)
	console := hold.Addresses()["console"]
	job, err := net.Dial("tcp", console)
	require.NoError(t, err)
	_, err = job.Write([]byte("test\n"))
	require.NoError(t, err)
	next(t, conns).Close()

	_, err = hold.Release(t.Context())
	require.NoError(t, err, "it does not wait for the reset")
	hook := next(t, conns)
	require.Equal(t, "reset under "+hold.Token().String()+"\n", hook.first)
	late, err := net.Dial("tcp", console)
	if err == nil {
		_, err = late.Read(make([]byte, 1))
		require.ErrorIs(t, err, syscall.ECONNRESET)
	}
	_, err = job.Read(make([]byte, 1))
	require.Error(t, err)
	require.Empty(t, conns, "a command of the former holder reached the device")
	require.Empty(t, s.Authority.Resets(), "given back before it was clean")
	_, err = hook.Write([]byte("ok\n"))
	require.NoError(t, err)
	reset := <-s.Authority.Resets()
	require.Equal(t, hold.Lease(), reset.Lease)
	require.Empty(t, reset.Failed)
}

// TestFC82_WhatWasLeftDirtyIsResetUnderALeaseOfItsOwn.
func TestFC82_WhatWasLeftDirtyIsResetUnderALeaseOfItsOwn(t *testing.T) {
	t.Parallel()
	_, args, conns := device(t)
	s := sidecartest.Start(t, sidecartest.Options{Cleaning: configureReset(t, args)})
	s.Authority.Block(pixel(t))
	s.Wake()
	hook := next(t, conns)
	held, err := s.Keeper.Holds(t.Context())
	require.NoError(t, err)
	require.Len(t, held, 1)
	require.Equal(t, "cleaning", held[0].Term.Shown())
	require.Equal(t, "reset under "+held[0].Term.Epoch.String()+"\n", hook.first)
	s.Wake()
	_, err = hook.Write([]byte("broken\n"))
	require.NoError(t, err)
	reset := <-s.Authority.Resets()
	require.Equal(t, "exit code 1", reset.Failed)
	require.NoError(t, s.Keeper.AwaitEnd(t.Context(), held[0].Term.Key))
	require.Empty(t, conns, "cleaned once")

	ctx, stop := context.WithCancel(t.Context())
	stop()
	hooks := hooked(t, patience, resetting, args...)
	require.Equal(t, node.Reset{Result: node.ResetInterrupted, Note: "the lease ended first"}, hooks.Clean(ctx, held[0].Term))
}
