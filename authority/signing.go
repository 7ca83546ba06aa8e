package authority

import (
	"os"

	"github.com/forgeyard/concurrency/authority/internal/rpc/nodeapi"
	"github.com/forgeyard/concurrency/authority/internal/rpc/operatorapi"
	"github.com/forgeyard/concurrency/shared/guard/signed"
)

// load returns nil when nothing is signed.
func (s SigningConfig) load() (*signed.Signer, error) {
	if s.KeyFile == "" {
		return nil, nil
	}
	text, err := os.ReadFile(s.KeyFile)
	if err != nil {
		return nil, err
	}
	signer, err := signed.ParseSigner(text)
	return &signer, err
}

// sign lets sidecars have signed tokens, and everybody the keys to check them.
func (a *Authority) sign(sessions *nodeapi.Sessions, people *operatorapi.Server) error {
	signer, err := a.cfg.Signing.load()
	if err != nil || signer == nil {
		return err
	}
	sessions.TokenSigner = &nodeapi.TokenSigner{Signer: *signer, Life: a.cfg.Signing.Life, Clock: a.clock}
	return people.PublishKeys(signer.Public())
}
