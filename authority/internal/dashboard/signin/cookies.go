package signin

import (
	"crypto/cipher"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
)

// maxCookieSize is what every browser stores (RFC 6265, 6.1). It may drop a larger cookie silently.
const maxCookieSize = 4096

// cookieSealer writes cookies that only the replicas of this authority can read or make.
type cookieSealer struct{ aead cipher.AEAD }

func newCookieSealer(secret []byte) (cookieSealer, error) {
	aead, err := access.NewCipher(secret, "forgeyard dashboard cookies v1")
	return cookieSealer{aead}, err
}

// setCookie sets a cookie, unless it is too large. With a keep of zero, the browser forgets it when
// it closes.
func (j cookieSealer) setCookie(w http.ResponseWriter, name string, value any, keep time.Duration) error {
	text, err := json.Marshal(value)
	if err != nil {
		panic("signin: encode cookie: " + err.Error()) // texts and times always encode
	}
	sealed := j.aead.Seal(nil, nil, text, []byte(name))
	c := Cookie(name, base64.RawURLEncoding.EncodeToString(sealed), keep)
	if size := len(c.String()); size > maxCookieSize {
		return fmt.Errorf("the cookie needs %d bytes, and browsers store %d", size, maxCookieSize)
	}
	http.SetCookie(w, c)
	return nil
}

// readCookie reads a cookie, and reports whether it is there and genuine.
func (j cookieSealer) readCookie(r *http.Request, name string, into any) bool {
	c, err := r.Cookie(name)
	if err != nil {
		return false
	}
	sealed, err := base64.RawURLEncoding.DecodeString(c.Value)
	if err != nil {
		return false
	}
	text, err := j.aead.Open(nil, nil, sealed, []byte(name))
	return err == nil && json.Unmarshal(text, into) == nil
}

func (cookieSealer) deleteCookie(w http.ResponseWriter, name string) {
	http.SetCookie(w, Cookie(name, "", -time.Second))
}

// Cookie returns a cookie that scripts cannot read, and that travels only over TLS. SameSite is
// Lax and not Strict, so that a link in an alert or a job log opens a page at once.
func Cookie(name, value string, keep time.Duration) *http.Cookie {
	return &http.Cookie{
		Name:     name,
		Value:    value,
		Path:     "/",
		MaxAge:   int(keep / time.Second),
		Secure:   true,
		HttpOnly: true,
		SameSite: http.SameSiteLaxMode,
	}
}
