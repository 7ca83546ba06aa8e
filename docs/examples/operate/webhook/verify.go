package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"time"
)

// IsAuthentic reports whether a request was signed with key within five minutes of now.
// key is the content of secret_file, decoded from base64. body is the raw body of the request.
func IsAuthentic(key []byte, h http.Header, body []byte, now time.Time) bool {
	id, timestamp := h.Get("webhook-id"), h.Get("webhook-timestamp")
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%s.%s", id, timestamp, body)
	want := "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	seconds, _ := strconv.ParseInt(timestamp, 10, 64)
	isRecent := now.Sub(time.Unix(seconds, 0)).Abs() < 5*time.Minute
	return isRecent && hmac.Equal([]byte(h.Get("webhook-signature")), []byte(want))
}
