package proxy

import (
	"encoding/xml"
	"errors"
	"io"
	"slices"
	"strings"
)

// findXML returns the text of the elements at a path such as /Error/Code. If their texts differ, it
// returns two of them with a comma between, which no rule expects. Namespaces do not count. It fails
// if the document breaks off before its root has ended.
func findXML(from io.Reader, path string) (text string, found bool, err error) {
	want := strings.Split(path, "/")[1:]
	var open []string
	for d := xml.NewDecoder(from); !found || len(open) > 0; {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return "", false, err
		}
		switch t := token.(type) {
		case xml.StartElement:
			if at := append(open, t.Name.Local); !slices.Equal(at, want) {
				open = at
				continue
			}
			var next string
			if err := d.DecodeElement(&next, &t); err != nil {
				return "", false, err
			}
			if next = strings.TrimSpace(next); found && next != text {
				return text + "," + next, true, nil
			}
			text, found = next, true
		case xml.EndElement:
			open = open[:len(open)-1]
		}
	}
	return text, found, nil
}
