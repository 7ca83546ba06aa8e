package proxy

import (
	"cmp"
	"encoding/json"
	"net/http"

	"github.com/forgeyard/concurrency/shared/effect"
)

// replay answers with the stored outcome; the provider's body was not kept.
func replay(w http.ResponseWriter, r *http.Request, e effect.Effect) {
	if isRPC(r) {
		replayRPC(w, e)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set(HeaderEffect, e.ID)
	w.Header().Set("Idempotent-Replayed", "true")
	status := cmp.Or(e.Status, http.StatusOK) // a person or a probe has found that it succeeded
	if status == http.StatusSwitchingProtocols {
		status = http.StatusOK // there is no tunnel behind this answer
	}
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{ // a caller that is gone reads nothing
		"effect": e.ID, "state": e.State, "status": status, "replayed": true,
	})
}
