package proxy

import (
	"crypto/sha256"
	"testing"

	"github.com/stretchr/testify/require"
)

// An upload that counts as failed may still have a response on its way, and so an open connection.
func TestUpload_NeverBecomesWholeOnceItCountsAsFailed(t *testing.T) {
	t.Parallel()
	u := &upload{hash: sha256.New(), left: 4}
	require.True(t, u.withholdLastByte())
	_, err := u.passOn([]byte("v4"), nil)
	require.NoError(t, err)
	n, err := u.passOn([]byte("1\n"), nil)
	require.ErrorIs(t, err, errUploadStopped)
	require.Zero(t, n)
}
