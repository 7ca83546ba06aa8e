package sidecar_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar"
)

func TestDefaultConfig_OutlastsAUsualFailover(t *testing.T) {
	t.Parallel()
	require.Equal(t, 2*time.Minute, sidecar.DefaultConfig().Session.Grace)
}
