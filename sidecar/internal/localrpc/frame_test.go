package localrpc

import (
	"bufio"
	"bytes"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

// With 32 bits, this length does not fit an int.
func TestAFrameOfTheGreatestLengthIsSkipped(t *testing.T) {
	t.Parallel()
	header := bytes.Repeat([]byte{0xff}, headerSize)
	_, err := readFrame(bufio.NewReader(bytes.NewReader(header)), 1024)
	require.ErrorIs(t, err, io.EOF)
}
