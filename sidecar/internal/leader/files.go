package leader

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
)

// writeClientFiles writes the kubeconfig, and what a client with in-cluster settings reads: ca.crt,
// token and namespace. The last two are links, because the kubelet replaces the token. No file has a
// secret.
func writeClientFiles(s Settings, address string, ca []byte) error {
	if err := os.MkdirAll(s.Dir, 0o755); err != nil {
		return err
	}
	// The links come first: they fail in the directory of a real account, before its ca.crt is replaced.
	if err := replaceLink(filepath.Join(s.Dir, "token"), s.tokenPath()); err != nil {
		return err
	}
	if err := replaceLink(filepath.Join(s.Dir, "namespace"), filepath.Join(filepath.Dir(s.tokenPath()), "namespace")); err != nil {
		return err
	}
	if err := atomicfile.Write(filepath.Join(s.Dir, "ca.crt"), ca, 0o644); err != nil {
		return err
	}
	type object = map[string]any
	const name = "forgeyard"
	text, err := json.MarshalIndent(object{
		"apiVersion": "v1", "kind": "Config", "current-context": name,
		"contexts": []object{{"name": name, "context": object{"cluster": name, "user": name}}},
		"clusters": []object{{"name": name, "cluster": object{"server": "https://" + address, "certificate-authority-data": ca}}},
		"users":    []object{{"name": name, "user": object{"tokenFile": s.tokenPath()}}},
	}, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(s.Dir, "kubeconfig"), append(text, '\n'), 0o644)
}

// replaceLink replaces nothing but a link with an absolute target. Those of the kubelet are relative.
func replaceLink(path, target string) error {
	switch present, err := os.Readlink(path); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil || !filepath.IsAbs(present):
		return fmt.Errorf("%s was not written by the sidecar; name a directory of its own", path)
	case present == target:
		return nil
	default:
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return os.Symlink(target, path)
}
