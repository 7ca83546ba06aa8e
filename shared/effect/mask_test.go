package effect_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
)

func TestMaskSecrets_HidesTokensAndKeepsNames(t *testing.T) {
	t.Parallel()
	for operation, want := range map[string]string{
		"POST /bot123456:AAH-SECRETtoken/sendMessage":                         "POST /.../sendMessage",
		"POST /ping/5bf66975-d4c7-4bf5-bcc8-b8d8a82ea278":                     "POST /ping/...",
		"PUT /h/" + strings.Repeat("ab", 16) + "/x":                           "PUT /h/.../x",
		"PUT /v1/customresourcedefinitions/build-123456":                      "PUT /v1/customresourcedefinitions/build-123456",
		"connect 192.168.100.200:5432":                                        "connect 192.168.100.200:5432",
		"PUT /h/" + strings.Repeat("a", 31):                                   "PUT /h/" + strings.Repeat("a", 31),
		"key " + strings.Repeat("aF", 16) + " and " + strings.Repeat("0", 40): "key ... and ...",
	} {
		require.Equal(t, want, effect.MaskSecrets(operation))
	}
}
