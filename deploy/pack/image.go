package main

import (
	"bytes"
	"io"
	"path/filepath"
	"strconv"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// user runs the programs in a container. Mounted files must be readable for it.
const user = 65532

// writeImage writes an image with the programs and no shell, as a file for
// `docker load`, `podman load` and skopeo's docker-archive. docs/install.md sets an
// authority up with it.
func writeImage(b build, into string) error {
	content, err := rootFiles(b)
	if err != nil {
		return err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil })
	if err != nil {
		return err
	}
	image, err := mutate.Append(empty.Image, mutate.Addendum{Layer: layer, History: v1.History{Created: v1.Time{Time: b.at}, CreatedBy: "deploy/pack"}})
	if err != nil {
		return err
	}
	if image, err = configure(image, b); err != nil {
		return err
	}
	file, tag := "forgeyard-image.tar", "forgeyard:latest"
	if b.arch != "amd64" {
		file, tag = "forgeyard-image-"+b.arch+".tar", "forgeyard:latest-"+b.arch
	}
	ref, err := name.NewTag(tag)
	if err != nil {
		return err
	}
	return tarball.WriteToFile(filepath.Join(into, file), ref, image)
}

// configure says how a container of the image starts.
func configure(image v1.Image, b build) (v1.Image, error) {
	config, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.OS = b.os
	config.Architecture = b.arch
	config.Created = v1.Time{Time: b.at}
	config.Config = v1.Config{
		User: strconv.Itoa(user) + ":" + strconv.Itoa(user),
		Env:  []string{"PATH=/usr/bin", "STATE_DIRECTORY=" + authorityData},
		Cmd:  []string{"forgeyard-authority", "serve", "-c", "/etc/forgeyard/authority.yaml"},
		// Two volumes on purpose: the restore marker must not be restored together
		// with the store that it checks.
		Volumes: map[string]struct{}{authorityData + "/store": {}, authorityData + "/memory": {}},
		Labels: map[string]string{
			"org.opencontainers.image.title": "forgeyard", "org.opencontainers.image.licenses": "Apache-2.0",
			"org.opencontainers.image.source": "https://github.com/forgeyard/concurrency",
			// deploy/jobs/release checks these two.
			"org.opencontainers.image.version": b.programVersion(), "org.opencontainers.image.revision": b.revision,
		},
	}
	return mutate.ConfigFile(image, config)
}
