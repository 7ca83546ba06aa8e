package device_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/device"
)

func TestLabelsHaveOneSpelling(t *testing.T) {
	t.Parallel()
	l, err := device.ParseLabels(" os=14 , model = Pixel 8,path=/dev/a=b")
	require.NoError(t, err)
	require.Equal(t, device.Labels("model=Pixel 8,os=14,path=/dev/a=b"), l)
	require.Equal(t, map[string]string{"X_LABEL_MODEL": "Pixel 8", "X_LABEL_OS": "14", "X_LABEL_PATH": "/dev/a=b"}, maps.Collect(l.Variables("X_")))
	require.True(t, l.Contains("os=14"))
	require.False(t, l.Contains("os=1"))
	require.False(t, l.Contains("os=14,rack=1"))
}

func TestAWrongLabelIsNamedWithWhatIsAllowed(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                              "must read name=value",
		"pixel8":                        `label "pixel8": must read name=value`,
		"a=1,":                          "must read name=value",
		"Model=x":                       `label "Model=x": the name must be`,
		"usb-port=1":                    "the name must be",
		"a=":                            "the value must be",
		"a=x\ny":                        "the value must be",
		"a=\x1b[2J":                     "the value must be",
		"a=\xff":                        "the value must be",
		"a=1,a=2":                       "given twice",
		"a=" + strings.Repeat("x", 201): "the value must be 1 to 200 bytes",
	} {
		_, err := device.ParseLabels(text)
		require.ErrorContains(t, err, want, "%q", text)
	}
}

func TestATenantIsToldFromASlashInAValue(t *testing.T) {
	t.Parallel()
	for selector, want := range map[string][2]string{
		"acme/a=1": {"acme", "a=1"}, "a=x/y": {"", "a=x/y"}, "acme/a=x/y": {"acme", "a=x/y"}, "a=1": {"", "a=1"},
		"a in (x/y)": {"", "a in (x/y)"}, "acme/a in (x/y)": {"acme", "a in (x/y)"}, "acme/!a": {"acme", "!a"},
	} {
		tenant, labels := device.CutTenant(selector)
		require.Equal(t, want, [2]string{tenant, labels})
	}
}
