package dashboard

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

// loadExport gets an export of two batches. Then the next read returns lastErr.
func loadExport(t *testing.T, format string, lastErr error) (body string, _ error) {
	d := &Dashboard{Log: zap.NewNop()}
	batches := [][][]any{{{"a", 1}, {"=b", 2}}, {{"c;=1", 3}}}
	readBatch := func(context.Context) ([][]any, error) {
		if len(batches) == 0 {
			return nil, lastErr
		}
		rows := batches[0]
		batches = batches[1:]
		return rows, nil
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, from *http.Request) {
		r := &request{Request: from, untimed: from.Context()}
		e := export{Name: "rows", Columns: []string{"name", "count"}, About: map[string]any{"period": "day", "until": 7}}
		v, _ := r.streamExport(e, readBatch) // the first batch has no error
		d.sendFile(w, r, v)
	}))
	defer server.Close()
	response, err := server.Client().Get(server.URL + "?as=" + format)
	require.NoError(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return string(text), err
}

func TestStreamExport(t *testing.T) {
	t.Parallel()
	for format, want := range map[string]string{
		"csv":  "\uFEFFname,count\na,1\n'=b,2\nc\\x3b=1,3\n",
		"json": `{"period":"day","rows":[{"count":1,"name":"a"},{"count":2,"name":"=b"},{"count":3,"name":"c;=1"}],"until":7}` + "\n",
	} {
		t.Run(format+" has all batches", func(t *testing.T) {
			body, err := loadExport(t, format, nil)
			require.NoError(t, err)
			require.Equal(t, want, body)
		})
		t.Run(format+" is aborted after a failure", func(t *testing.T) {
			body, err := loadExport(t, format, errors.New("the store has failed"))
			require.ErrorIs(t, err, io.ErrUnexpectedEOF)
			require.True(t, strings.HasSuffix(body, incompleteNotice), body)
		})
	}
}
