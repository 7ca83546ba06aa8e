package proxy

import (
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/url"
)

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
