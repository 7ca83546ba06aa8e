package clienttest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/client/clienttest"
)

const phone = "acme/device:phone-1"

func withPhones() clienttest.Config {
	return clienttest.Config{Devices: map[string]map[string]string{
		phone:                 {"model": "pixel8", "os": "13"},
		"acme/device:phone-2": {"model": "pixel8", "os": "14"},
	}}
}

func TestAcquireAny_GetsAllDevicesOrNone(t *testing.T) {
	clienttest.Run(t, withPhones(), func(t *testing.T, c *clienttest.Cluster) {
		sidecar, selectors := c.Node("build-1").Client(), []string{"os=14", "model=pixel8"}
		other := c.Occupy(c.Scope(phone))
		_, err := sidecar.AcquireAny(t.Context(), selectors)
		require.ErrorAs(t, err, new(*client.BusyError))
		require.Empty(t, c.Leases(c.Scope("acme/device:phone-2")))

		_, err = other.Release(t.Context())
		require.NoError(t, err)
		hold, err := sidecar.AcquireAny(t.Context(), selectors, client.Wait(time.Minute))
		require.NoError(t, err)
		require.Equal(t, "14", hold.Labels().Value("os"))
		require.Equal(t, c.Scope(phone), hold.Parts()[1].Scope())
	})
}

func TestShareDevices_UsesTheDeviceOfTheJob(t *testing.T) {
	clienttest.Run(t, withPhones(), func(t *testing.T, c *clienttest.Cluster) {
		sidecar := c.Node("build-1").Client()
		selectors := []string{"model=pixel8"}
		job, err := sidecar.AcquireAny(t.Context(), selectors)
		require.NoError(t, err)
		test, err := sidecar.AcquireAny(t.Context(), selectors, client.Parent(job.Key()), client.ShareDevices())
		require.NoError(t, err)
		require.Equal(t, job.Scope(), test.Scope())
		require.Len(t, c.Leases(job.Scope()), 1)
	})
}

func TestAcquireAny_IsBusyAndRefusedWhileOthersHoldTheDevices(t *testing.T) {
	clienttest.Run(t, withPhones(), func(t *testing.T, c *clienttest.Cluster) {
		sidecar := c.Node("build-1").Client()
		c.Occupy(c.Scope(phone))
		for _, wait := range []time.Duration{0, time.Minute} {
			_, err := sidecar.AcquireAny(t.Context(), []string{"os=13"}, client.Wait(wait))
			require.IsType(t, &client.RefusedError{}, err, "a type assertion must go on working")
			busy, isBusy := errors.AsType[*client.BusyError](err)
			require.True(t, isBusy, "%#v", err)
			require.Equal(t, "busy", busy.Cause)
			require.Contains(t, err.Error(), busy.Error())
		}
		_, err := sidecar.AcquireAny(t.Context(), []string{"os=12"})
		require.ErrorAs(t, err, new(*client.RefusedError))
		require.NotErrorAs(t, err, new(*client.BusyError), "no device has the label")
	})
}

func TestContext_HasTheCallersValuesAndOutlivesItsContext(t *testing.T) {
	type loggerKey struct{}
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), loggerKey{}, "logger"), time.Second)
		defer cancel()
		hold, err := c.Node("build-1").Client().Acquire(ctx, c.Scope(prod))
		require.NoError(t, err)
		c.Advance(time.Minute)
		require.Equal(t, "logger", hold.Context().Value(loggerKey{}))
		require.NoError(t, hold.Context().Err())

		c.ForceRelease(c.Scope(prod), "it hangs")
		require.ErrorAs(t, context.Cause(hold.Context()), new(*client.LostError))
	})
}

func TestRelease_ReturnsTheLossOnce(t *testing.T) {
	type release func(*client.Hold, context.Context, ...client.Ending) (int, error)
	for name, release := range map[string]release{
		"Release":        (*client.Hold).Release,
		"ReleaseChecked": (*client.Hold).ReleaseChecked,
	} {
		t.Run(name, func(t *testing.T) {
			clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
				hold := acquire(t, c, lock)
				c.ForceRelease(c.Scope(lock), "it hangs")
				_, err := release(hold, t.Context())
				require.ErrorAs(t, err, new(*client.LostError))
				require.Equal(t, 1, strings.Count(err.Error(), "was lost"), err)

				_, err = release(acquire(t, c, prod), t.Context(), client.Succeeded())
				require.NoError(t, err)
			})
		})
	}
}
