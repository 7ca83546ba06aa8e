package operatorapi

import (
	"encoding/json"
	"fmt"

	"github.com/forgeyard/concurrency/shared/guard/signed"
)

// KeysPath is where the public keys of fencing tokens are served, without authentication.
const KeysPath = "/v1/fencing-keys"

// PublishKeys serves a key set. It is called before Serve.
func (s *Server) PublishKeys(keys signed.Keys) error {
	text, err := json.Marshal(keys)
	if err != nil {
		return fmt.Errorf("publish keys: %w", err)
	}
	s.api.Publish(KeysPath, "application/jwk-set+json", string(text))
	return nil
}
