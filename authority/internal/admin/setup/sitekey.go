package setup

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"

	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
)

// SiteKeyFile is the name of the key of a site.
const SiteKeyFile = "site.pem"

// ErrRotating is returned by RotateSiteKey while the file has a former key.
var ErrRotating = errors.New("the file still has a former key: use --retire first, when every other site shows the code of the newer one")

// MakeSiteKey writes a new key file. It fails with fs.ErrExist if there is a file. owner may be nil.
func MakeSiteKey(path string, owner *Owner) error {
	text, err := signed.NewKeyFile()
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if owner != nil {
		err = errors.Join(err, f.Chown(owner.UID, owner.GID))
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// RotateSiteKey puts a new key before the one in the file.
func RotateSiteKey(path string) error {
	former, keys, err := readFirstKey(path)
	if err != nil {
		return err
	}
	if keys > 1 {
		return ErrRotating
	}
	text, err := signed.NewKeyFile()
	if err != nil {
		return err
	}
	return replaceKeyFile(path, append(text, former...))
}

// RetireSiteKeys keeps only the first key of the file.
func RetireSiteKeys(path string) error {
	first, _, err := readFirstKey(path)
	if err != nil {
		return err
	}
	return replaceKeyFile(path, first)
}

// ReadSiteKey reads a key file.
func ReadSiteKey(path string) (signed.Signer, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return signed.Signer{}, err
	}
	return signed.ParseSigner(text)
}

func readFirstKey(path string) (text []byte, keys int, err error) {
	signer, err := ReadSiteKey(path)
	if err != nil {
		return nil, 0, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(signer.Keys()[0])
	if err != nil {
		return nil, 0, fmt.Errorf("encode key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), len(signer.Keys()), nil
}

// replaceKeyFile keeps the mode and the owner, so that the service can still read the file.
func replaceKeyFile(path string, text []byte) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, text, info.Mode().Perm())
}
