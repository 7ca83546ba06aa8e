//go:build linux

package run

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/textfile/savedtest"
)

func TestTheFileOfAnHeirIsReadHoweverItWasSaved(t *testing.T) {
	t.Parallel()
	const id = "01JFX3T6Z8Q5N2M7K4B9D0C1EA"
	for way, path := range savedtest.Files(t, `"`+id+"\"\n") {
		got, err := (&runFlags{handOnTo: "@" + path}).resolveHandOnTarget()
		require.NoError(t, err, way)
		require.Equal(t, id, got, way)
	}
}

func TestAHolderIsTakenAsItIsPrinted(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{"deployment web-7": "deployment:web-7", "“run:web-7”": "run:web-7", "run:v1.": "run:v1."} {
		got, err := (&runFlags{holder: text}).parseHolder("true")
		require.NoError(t, err, text)
		require.Equal(t, want, got.String())
	}
}
