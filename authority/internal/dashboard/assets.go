package dashboard

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
)

//go:embed assets templates
var files embed.FS

// assets serves the style sheet, the script and the icon. Their addresses contain a hash of the
// content, so browsers may keep them for ever.
type assets map[string]string

func hashAssets() (assets, error) {
	entries, err := files.ReadDir("assets")
	out := assets{}
	for _, e := range entries {
		text, err := fs.ReadFile(files, "assets/"+e.Name())
		if err != nil {
			return nil, err
		}
		sum := sha256.Sum256(text)
		out[e.Name()] = fmt.Sprintf("%x", sum[:6])
	}
	return out, err
}

func (a assets) versionedURL(name string) string { return "/assets/" + name + "?v=" + a[name] }

// ServeHTTP implements http.Handler. During an upgrade, another replica may have written the address.
func (a assets) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	if version, ok := a[name]; ok && version == r.FormValue("v") {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	http.ServeFileFS(w, r, files, "assets/"+name)
}
