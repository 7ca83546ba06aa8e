package main

import (
	"testing"

	"github.com/goreleaser/nfpm/v2"
)

// apt on a 32-bit Raspberry Pi OS installs only armhf.
func TestPackageArch_NamesArmAsDistributionsDo(t *testing.T) {
	chosen, err := choose("linux/arm")
	if err != nil {
		t.Fatal(err)
	}
	for format, want := range map[string]string{"deb": "forgeyard_1.0.0_armhf.deb", "rpm": "forgeyard-1.0.0-1.armv6hl.rpm"} {
		packager, err := nfpm.Get(format)
		if err != nil {
			t.Fatal(err)
		}
		info := nfpm.WithDefaults(&nfpm.Info{Name: "forgeyard", Version: "1.0.0", Arch: chosen[0].packageArch()})
		if got := packager.ConventionalFileName(info); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
