package route

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// ErrAmbiguous says that a JSON text has a name twice, or more members than the
// one that was asked for.
var ErrAmbiguous = errors.New("the JSON text can be read in two ways")

// Find reads one JSON text to its end and returns the value at an OfJSON or OfKey place: a string
// as it is, a number or boolean as written, "" for an object or array. A null counts as missing. It
// fails with ErrAmbiguous or the decoder's error.
func (p Location) Find(from *json.Decoder) (value string, found bool, err error) {
	from.UseNumber()
	path := strings.Split(p.Name, "/")[1:]
	for i, name := range path {
		path[i] = strings.NewReplacer("~1", "/", "~0", "~").Replace(name)
	}
	s := jsonSearch{from: from}
	if p.Of == OfKey {
		s.name, path = true, append(path, anyValue)
	}
	value, found, err = s.findInValue(path)
	if err == nil && from.More() {
		return "", false, ErrAmbiguous
	}
	return value, found, err
}

type jsonSearch struct {
	from *json.Decoder
	name bool // the last member's name is wanted, not its value
}

// findInValue consumes one whole value.
func (s jsonSearch) findInValue(path []string) (string, bool, error) {
	token, err := s.from.Token()
	if err != nil {
		return "", false, err
	}
	open, compound := token.(json.Delim)
	switch {
	case compound && len(path) > 0 && open == '{':
		return s.findInObject(path)
	case compound && len(path) > 0:
		return s.findInArray(path)
	case compound:
		return "", true, s.skipToClose()
	case len(path) > 0 || token == nil:
		return "", false, nil
	}
	return fmt.Sprint(token), true, nil
}

// findInObject consumes the object up to its closing brace.
func (s jsonSearch) findInObject(path []string) (value string, found bool, err error) {
	seen := false
	for s.from.More() {
		name, err := s.from.Token()
		if err != nil {
			return "", false, err
		}
		if path[0] != anyValue && path[0] != name {
			if _, _, err := s.findInValue(nil); err != nil {
				return "", false, err
			}
			continue
		}
		if seen {
			return "", false, ErrAmbiguous
		}
		seen = true
		if value, found, err = s.findInValue(path[1:]); err != nil {
			return "", false, err
		}
		if s.name && len(path) == 1 {
			value, found = fmt.Sprint(name), true
		}
	}
	_, err = s.from.Token() // the closing brace
	return value, found, err
}

// findInArray consumes the array up to its closing bracket.
func (s jsonSearch) findInArray(path []string) (value string, found bool, err error) {
	for i := 0; s.from.More() && err == nil; i++ {
		if strconv.Itoa(i) == path[0] {
			value, found, err = s.findInValue(path[1:])
		} else {
			_, _, err = s.findInValue(nil)
		}
	}
	if err == nil {
		_, err = s.from.Token() // the closing bracket
	}
	return value, found && err == nil, err
}

// skipToClose reads on to the end of the object or list that was just opened.
func (s jsonSearch) skipToClose() error {
	for depth := 1; depth > 0; {
		token, err := s.from.Token()
		if err != nil {
			return err
		}
		switch token {
		case json.Delim('{'), json.Delim('['):
			depth++
		case json.Delim('}'), json.Delim(']'):
			depth--
		}
	}
	return nil
}
