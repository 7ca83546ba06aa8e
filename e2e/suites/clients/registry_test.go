package clients_test

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/stretchr/testify/require"
)

func TestClientsOfRegistriesWorkAndAreFenced(t *testing.T) { tryAll(t, registryClients()) }

func registryClients() []client {
	inMemory := server{
		name:    "go-containerregistry",
		profile: "oci",
		start:   withImage(func(*site) http.Handler { return registry.New(registry.Logger(log.New(io.Discard, "", 0))) }),
	}
	distribution := server{
		program: program{"Distribution", []string{"docker-registry"}, "docker-registry --version"},
		profile: "oci",
		start:   withImage(startDistribution),
	}
	zot := server{name: "zot", needs: []string{"zot"}, profile: "oci", start: withImage(startZot)}
	atNight := craneClient(zot)
	atNight.nightly = true
	return []client{craneClient(inMemory), atNight, skopeoClient(distribution)}
}

func craneClient(registry server) client {
	return client{
		program: program{"crane", []string{"crane"}, "crane version"},
		server:  registry,
		way:     ownAddress,
		connect: `repo="$FORGEYARD_ADDR_SERVICE/acme/shop"; crane() { command crane --insecure "$@"; }`,
		commands: []command{
			{kind: fenced, name: "push", script: `crane push image "$repo:1"`, prints: "acme/shop@sha256:"},
			{kind: fenced, name: "tag", script: `crane tag "$repo:1" stable`},
			{kind: fenced, name: "copy", script: `crane copy "$repo:1" "$repo-live:1"; crane ls "$repo-live"`, prints: "1\n"},
			{kind: fenced, name: "mutate", script: `crane mutate --label tier=web -t "$repo:2" "$repo:1"`},
			{kind: unfenced, name: "config", script: `crane config "$repo:2"`, prints: `"tier":"web"`},
			{kind: unfenced, name: "ls", script: `crane ls "$repo"`, prints: "stable"},
			{kind: unfenced, name: "pull", script: `crane pull "$repo:stable" pulled.tar; crane validate --tarball pulled.tar`, prints: "PASS"},
			{kind: fenced, name: "delete", script: `crane delete "$repo@$(crane digest "$repo:2")"`},
		},
	}
}

func skopeoClient(registry server) client {
	return client{
		program: program{"skopeo", []string{"skopeo"}, "skopeo --version"},
		server:  registry,
		way:     ownAddress,
		connect: `repo="docker://$FORGEYARD_ADDR_SERVICE/acme/shop"
			copy() { skopeo --insecure-policy copy --src-tls-verify=false --dest-tls-verify=false "$@"; }`,
		commands: []command{
			{kind: fenced, name: "copy (to the registry)", script: `copy oci:image "$repo:1"`, prints: "Writing manifest"},
			{kind: fenced, name: "copy (within it)", script: `copy "$repo:1" "$repo-live:1"`, prints: "Writing manifest"},
			{kind: unfenced, name: "copy (from it)", script: `copy "$repo-live:1" dir:pulled; cat pulled/manifest.json`, prints: "layers"},
			{kind: unfenced, name: "inspect", script: `skopeo inspect --tls-verify=false "$repo:1"`, prints: `"Digest": "sha256:`},
			{kind: unfenced, name: "list-tags", script: `skopeo list-tags --tls-verify=false "$repo"`, prints: `"1"`},
			{kind: fenced, name: "delete", script: `skopeo delete --tls-verify=false "$repo:1"`},
		},
	}
}

// withImage also writes the folder image, an OCI layout with three layers, for the client to push.
func withImage(start func(*site) http.Handler) func(*site) http.Handler {
	return func(s *site) http.Handler {
		image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
		for range 3 {
			layer, err := random.Layer(256<<10, types.OCILayer)
			require.NoError(s.t, err)
			image, err = mutate.AppendLayers(image, layer)
			require.NoError(s.t, err)
		}
		folder, err := layout.Write(filepath.Join(s.work, "image"), empty.Index)
		require.NoError(s.t, err)
		require.NoError(s.t, folder.AppendImage(image))
		return start(s)
	}
}

func startDistribution(s *site) http.Handler {
	address := randomLoopbackAddress()
	config := fmt.Sprintf("{version: 0.1, http: {addr: %q}, storage: {delete: {enabled: true}, filesystem: {rootdirectory: images}}}", address)
	s.waitUntilReady(s.startServer("docker-registry", "serve", s.writeServerFile("registry.yaml", config)), "http://"+address+"/v2/", nil)
	return passTo("http", address)
}

func startZot(s *site) http.Handler {
	address := randomLoopbackAddress()
	host, port, err := net.SplitHostPort(address)
	require.NoError(s.t, err)
	config := fmt.Sprintf(`{"storage": {"rootDirectory": %q}, "http": {"address": %q, "port": %q}}`, filepath.Join(s.dir, "images"), host, port)
	s.waitUntilReady(s.startServer("zot", "serve", s.writeServerFile("zot.json", config)), "http://"+address+"/v2/", nil)
	return passTo("http", address)
}
