package proxy

import (
	"bytes"
	"crypto/md5" //nolint:gosec // some providers name content by it
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"hash"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/asjson"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// message is the part of a request or response that a route.Location can refer to.
type message struct {
	header http.Header
	query  string // raw
	body   func() io.Reader
}

// valueAt also reports whether there is a value. It fails if servers could read different values
// there.
func (m message) valueAt(at route.Location) (string, bool, error) {
	switch at.Of {
	case route.OfHeader:
		return singleValue(m.header.Values(at.Name))
	case route.OfQuery:
		query, err := url.ParseQuery(m.query)
		if err != nil {
			return "", false, err
		}
		return singleValue(query[at.Name])
	case route.OfForm:
		values, err := m.formValues(at.Name)
		if err != nil {
			return "", false, err
		}
		return singleValue(values)
	case route.OfJSON, route.OfKey:
		text, err := asjson.Read(m.header.Get("Content-Type"), m.body())
		if err != nil {
			return "", false, err
		}
		return at.Find(json.NewDecoder(text))
	case route.OfXML:
		return findXMLText(m.body(), at.Name)
	case route.OfGraphQL:
		operation, err := m.graphQLOperationType()
		return operation, err == nil, err
	case route.OfBody:
		if at.Name == route.Size {
			n, err := io.Copy(io.Discard, m.body())
			return strconv.FormatInt(n, 10), err == nil, err
		}
		text, err := m.hashBody(at.Name)
		return text, err == nil, err
	case route.OfPath: // package route finds these, because it splits the path
	}
	return "", false, nil
}

func singleValue(values []string) (string, bool, error) {
	if len(values) > 1 {
		return "", false, route.ErrAmbiguous
	}
	if len(values) == 0 {
		return "", false, nil
	}
	return values[0], true, nil
}

func (m message) hashBody(name string) (string, error) {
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

// maxFormSize is the longest URL-encoded form, and the longest field of a multipart form, that the
// proxy reads, in bytes.
const maxFormSize = 16 << 20

// formValues returns the values of a field of the body. A body that is no form has none.
func (m message) formValues(name string) ([]string, error) {
	kind, parameters, _ := mime.ParseMediaType(m.header.Get("Content-Type")) // an unreadable type is no form
	switch kind {
	case "application/x-www-form-urlencoded":
		text, err := readFormText(m.body())
		if err != nil {
			return nil, err
		}
		fields, err := url.ParseQuery(text)
		if err != nil {
			return nil, errors.New("the form has a semicolon or a broken escape") // err would quote the body
		}
		return fields[name], nil
	case "multipart/form-data":
		return multipartValues(multipart.NewReader(m.body(), parameters["boundary"]), name)
	}
	return nil, nil
}

// multipartValues returns the first two fields with this name. Files are no fields.
func multipartValues(from *multipart.Reader, name string) ([]string, error) {
	var values []string
	for len(values) < 2 {
		part, err := from.NextRawPart()
		if err == io.EOF { // a form that was cut short wraps it
			break
		}
		if err != nil {
			return nil, errors.New("the multipart form is malformed") // err would quote the body
		}
		if part.FormName() != name || part.FileName() != "" {
			continue
		}
		text, err := readFormText(part)
		if err != nil {
			return nil, err
		}
		values = append(values, text)
	}
	return values, nil
}

func readFormText(from io.Reader) (string, error) {
	text, err := io.ReadAll(io.LimitReader(from, maxFormSize+1))
	if len(text) > maxFormSize {
		return "", fmt.Errorf("the form is longer than %d bytes", maxFormSize)
	}
	return string(text), err
}

// findXMLText returns the text of the elements at a path such as /Error/Code. If their texts differ, it
// returns each once, with route.Separator between them. Namespaces do not count. It fails
// if the document breaks off before its root has ended.
func findXMLText(from io.Reader, path string) (text string, found bool, err error) {
	want := strings.Split(path, "/")[1:]
	var open, texts []string
	seen := map[string]bool{}
	d := xml.NewDecoder(from)
	for !found || len(open) > 0 {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return "", false, err
		}
		switch t := token.(type) {
		case xml.StartElement:
			at := append(open, t.Name.Local)
			if !slices.Equal(at, want) {
				open = at
				continue
			}
			var next string
			if err := d.DecodeElement(&next, &t); err != nil {
				return "", false, err
			}
			next = strings.TrimSpace(next)
			if !seen[next] {
				texts = append(texts, next)
			}
			seen[next] = true
			found = true
		case xml.EndElement:
			open = open[:len(open)-1]
		}
	}
	return strings.Join(texts, route.Separator), found, nil
}

// errNoPreview is returned for a body that is too long to select a route, or is a stream.
var errNoPreview = errors.New("the body is not read before the route is known")

// preview gives the conditions of routes access to a request. It reads the body only if a
// condition names a place in it, and leaves it in the request for the later steps.
type preview struct {
	r    *http.Request
	read bool
	text []byte
	err  error
}

// valueAt is the function for route.Request.Value.
func (p *preview) valueAt(at route.Location) (string, bool, error) {
	if at.Of != route.OfHeader {
		if !p.read {
			p.err = p.readBody()
			p.read = true
		}
		if p.err != nil {
			return "", false, p.err
		}
	}
	m := message{header: p.r.Header, query: p.r.URL.RawQuery, body: func() io.Reader { return bytes.NewReader(p.text) }}
	return m.valueAt(at)
}

func (p *preview) readBody() (err error) {
	r := p.r
	if r.ContentLength > maxMemoryBody || isGRPC(r) {
		return errNoPreview
	}
	if r.Body == http.NoBody {
		return nil
	}
	p.text, err = io.ReadAll(io.LimitReader(r.Body, maxMemoryBody+1))
	rest := io.Reader(r.Body)
	if err != nil {
		rest = errorReader{err}
	}
	r.Body = &readCloser{Reader: io.MultiReader(bytes.NewReader(p.text), rest), Closer: r.Body}
	if len(p.text) > maxMemoryBody {
		return errNoPreview
	}
	return err
}
