package authority

import (
	"os"

	"github.com/forgeyard/concurrency/authority/internal/rpc/nodeapi"
	"github.com/forgeyard/concurrency/authority/internal/rpc/operatorapi"
	"github.com/forgeyard/concurrency/shared/guard/signed"
)

// loadSigner returns nil when no key is configured.
func (s SigningConfig) loadSigner() (*signed.Signer, error) {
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

// enableTokenSigning lets sidecars request signed tokens, and publishes the keys that verify them.
func (a *Authority) enableTokenSigning(sessions *nodeapi.Sessions, users *operatorapi.Server) error {
	signer, err := a.cfg.Signing.loadSigner()
	if err != nil || signer == nil {
		return err
	}
	sessions.TokenSigner = &nodeapi.TokenSigner{Signer: *signer, Life: a.cfg.Signing.Life, Clock: a.clock}
	return users.PublishKeys(signer.Public())
}
