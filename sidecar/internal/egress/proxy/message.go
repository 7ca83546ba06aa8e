package proxy

import (
	"crypto/md5" //nolint:gosec // some providers name content by it
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"hash"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/asjson"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// message is a request or an answer as far as places can name it.
type message struct {
	header http.Header
	query  string // raw
	body   func() io.Reader
}

// value returns what stands at a place, and whether something does. It fails
// where servers could read different values there.
func (m message) value(at route.Place) (string, bool, error) {
	switch at.Of {
	case route.OfHeader:
		return single(m.header.Values(at.Name))
	case route.OfQuery:
		query, err := url.ParseQuery(m.query)
		if err != nil {
			return "", false, err
		}
		return single(query[at.Name])
	case route.OfForm:
		values, err := m.form(at.Name)
		if err != nil {
			return "", false, err
		}
		return single(values)
	case route.OfJSON, route.OfKey:
		text, err := asjson.Read(m.header.Get("Content-Type"), m.body())
		if err != nil {
			return "", false, err
		}
		return at.Find(json.NewDecoder(text))
	case route.OfXML:
		return findXML(m.body(), at.Name)
	case route.OfGraphQL:
		operation, err := m.graphQL()
		return operation, err == nil, err
	case route.OfBody:
		if at.Name == route.Size {
			n, err := io.Copy(io.Discard, m.body())
			return strconv.FormatInt(n, 10), err == nil, err
		}
		text, err := m.digest(at.Name)
		return text, err == nil, err
	case route.OfPath:
	}
	return "", false, nil // the path is the route's to split
}

func single(values []string) (string, bool, error) {
	if len(values) > 1 {
		return "", false, route.ErrAmbiguous
	}
	if len(values) == 0 {
		return "", false, nil
	}
	return values[0], true, nil
}

func (m message) digest(name string) (string, error) {
	var h hash.Hash = sha256.New()
	encode := hex.EncodeToString
	if name != route.SHA256 {
		h = md5.New()
	}
	if name == route.MD5Base64 {
		encode = base64.StdEncoding.EncodeToString
	}
	_, err := io.Copy(h, m.body())
	return encode(h.Sum(nil)), err
}
