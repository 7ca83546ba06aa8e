package dashboard

import (
	"html/template"
	"maps"
	"net/http"
)

// A browser keeps no page of the dashboard, so Back loads it again. For the response to a POST it shows
// an error page instead. This file keeps such responses out of the browser's history.

// maxPreviewAddress is half of what common proxies accept, because the next request repeats it as its referrer.
const maxPreviewAddress = 4000

// previewAddress returns the address whose page is the preview of the form that was sent, without some fields.
// It reports false if the others are too long for an address.
func (r *request) previewAddress(without ...string) (template.URL, bool) {
	_ = r.ParseForm() // a field that cannot be read is left out
	fields := maps.Clone(r.Form)
	for _, name := range append(without, "secret", "command", uncertainField) {
		fields.Del(name)
	}
	fields.Set("look", "1")
	address := encodeURL(r.URL.Path, fields)
	return address, len(address) <= maxPreviewAddress
}

// IsResponseToForm reports whether the script must turn the history entry of this page into a GET. After a
// failure the entry stays a POST, so that a reload sends the same decision again.
func (f frame) IsResponseToForm() bool {
	return f.Method == http.MethodPost && f.Status < http.StatusInternalServerError
}
