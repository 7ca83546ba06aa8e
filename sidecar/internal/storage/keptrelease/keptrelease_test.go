//go:build linux

package keptrelease_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/keptrelease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func newRelease(key ownership.Key) *pb.LocalReleaseRequest {
	return &pb.LocalReleaseRequest{HoldKey: key.Secret(), CancelledAt: []*timestamppb.Timestamp{{Seconds: 1}}}
}

func TestRead_ReturnsNothingUntilTheRunWrites(t *testing.T) {
	t.Parallel()
	folder, key := keptrelease.In(t.TempDir()), ownership.NewKey()
	requireRead := func(want *pb.LocalReleaseRequest) {
		got, err := folder.Read(key)
		require.NoError(t, err)
		require.True(t, proto.Equal(want, got), got)
	}
	requireRead(nil)
	file, err := folder.Open(key)
	require.NoError(t, err)
	defer file.Close()
	requireRead(nil)
	require.NoError(t, keptrelease.Write(file, newRelease(key)))
	folder.RemoveOthers([]ownership.Key{key})
	requireRead(newRelease(key))
	folder.RemoveOthers(nil)
	requireRead(nil)
}

func TestRead_RejectsWhatTheRunOfThisHoldHasNotWritten(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*testing.T, *os.File) error{
		"a torn checksum": func(_ *testing.T, file *os.File) error { return file.Truncate(10) },
		"no cancel": func(t *testing.T, file *os.File) error {
			info, err := file.Stat()
			require.NoError(t, err)
			timeBytes := proto.Size(&pb.LocalReleaseRequest{CancelledAt: newRelease(ownership.Key{}).GetCancelledAt()})
			return file.Truncate(info.Size() - int64(timeBytes))
		},
		"another hold": func(_ *testing.T, file *os.File) error {
			return keptrelease.Write(file, newRelease(ownership.NewKey()))
		},
		"a link": func(t *testing.T, file *os.File) error {
			require.NoError(t, os.Rename(file.Name(), file.Name()+".moved"))
			return os.Symlink(file.Name()+".moved", file.Name())
		},
		"another user": func(t *testing.T, file *os.File) error {
			if os.Geteuid() != 0 && os.Getenv("CI") != "true" {
				t.Skip("needs root to give a file away")
			}
			return file.Chown(65534, 65534)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			folder, key := keptrelease.In(t.TempDir()), ownership.NewKey()
			file, err := folder.Open(key)
			require.NoError(t, err)
			defer file.Close()
			require.NoError(t, keptrelease.Write(file, newRelease(key)))
			require.NoError(t, change(t, file))
			_, err = folder.Read(key)
			require.Error(t, err)
		})
	}
}
