package store

import (
	"bytes"
	"fmt"
)

// CheckMemory checks a restore marker. It fails unless the text of the file is a marker, or what a
// power loss can leave of one: its beginning, and zeros. A store replaces no other file.
func CheckMemory(file string, text []byte) error {
	const begins = `{"authority":`
	text = bytes.TrimRight(text, "\x00")
	if bytes.HasPrefix(text, []byte(begins)) || bytes.HasPrefix([]byte(begins), text) {
		return nil
	}
	return fmt.Errorf("%s is not a restore marker file: store.memory_path must name a file that only the authority uses", file)
}
