//go:build linux

package dev

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDaemonLog_StaysBoundedAndKeepsTheEnd(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	log := &daemonLog{file: &logFile{path: filepath.Join(dir, logName)}}
	for range 5 {
		fmt.Fprint(log, strings.Repeat("warning\n", maxLogBytes/16))
	}
	fmt.Fprintln(log, "the cause")

	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, files, 2)
	for _, file := range files {
		info, err := file.Info()
		require.NoError(t, err)
		require.LessOrEqual(t, info.Size(), int64(maxLogBytes))
	}
	require.Equal(t, strings.Repeat("warning\n", maxTailLines-1)+"the cause", log.lastLines())
}

func TestDaemonLog_KeepsTheEndWithoutItsFile(t *testing.T) {
	t.Parallel()
	log := &daemonLog{file: &logFile{path: filepath.Join(t.TempDir(), "missing", logName)}}
	_, err := fmt.Fprintln(log, "the cause")
	require.NoError(t, err)
	require.Equal(t, "the cause", log.lastLines())
}
