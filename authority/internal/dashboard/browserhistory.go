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

// previewAddress returns the address whose page is the preview of the form that was sent. It reports
// false if the fields are too long for an address.
func (r *request) previewAddress() (template.URL, bool) {
	fields := maps.Clone(r.Form)
	fields.Del("secret")
	fields.Del("command")
	address := encodeURL(r.URL.Path, fields)
	return address, len(address) <= maxPreviewAddress
}

// IsResponseToForm reports whether the script must turn the history entry of this page into a GET. After a
// failure the entry stays a POST, so that a reload sends the same decision again.
func (f frame) IsResponseToForm() bool {
	return f.Method == http.MethodPost && f.Status < http.StatusInternalServerError
}
