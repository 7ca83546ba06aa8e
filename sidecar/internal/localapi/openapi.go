package localapi

import (
	"io"
	"net/http"

	"github.com/forgeyard/concurrency/proto"
)

func handleOpenAPI(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, proto.LocalOpenAPI) // a caller that is gone reads nothing
}
