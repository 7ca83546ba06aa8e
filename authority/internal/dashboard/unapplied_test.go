package dashboard

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
)

func newFormRequest(body string) *request {
	r := httptest.NewRequest(http.MethodPost, "/freeze", strings.NewReader(body))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return &request{Request: r}
}

func TestFormOutageView_KeepsAnUnknownOutcomeUnknown(t *testing.T) {
	headline := func(r *request) string { return r.formOutageView().Data.(message).Headline }
	require.Contains(t, headline(newFormRequest("reason=sale")), "Nothing was changed")

	decided := newFormRequest("reason=sale")
	decided.Board = &overview.Board{}
	require.Contains(t, headline(decided), "unknown")
	require.Contains(t, headline(newFormRequest(decided.PostForm.Encode())), "unknown", "the next attempt does not reach the store")
}

func TestHide_ShortensEpochs(t *testing.T) {
	got := newFormRequest("").Hide("epoch 111092455847231503 is over; its last epoch is 111092455847231504")
	require.Equal(t, "epoch 101038.15 is over; its last epoch is 101038.16", got)
}
