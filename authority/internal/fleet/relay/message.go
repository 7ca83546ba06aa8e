package relay

import (
	"bytes"
	"compress/gzip"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/shared/epoch"
)

const (
	// partSize keeps a text below the 8000 bytes of a notification of Postgres, after base64.
	partSize = 5700
	// maxParts bounds the memory for a message whose sender is not known yet.
	maxParts = 4096
)

// During an upgrade, replicas of two releases read the types of this file. Only add fields.

// question asks all replicas for the reports of those nodes that they have.
type question struct {
	ID       string               `json:"id"`
	Nodes    []connections.Node   `json:"nodes"`
	Question connections.Question `json:"question"`
	Timeout  time.Duration        `json:"timeout"` // of each node
}

// response has the reports of the nodes of one replica.
type response struct {
	Incarnation string               `json:"incarnation"`
	Replica     string               `json:"replica"`
	Reports     []connections.Report `json:"reports"`
}

// header is authenticated but not encrypted, so a replica can skip what is not for it.
type header struct {
	From    string `json:"from"`               // an incarnation
	ReplyTo string `json:"reply_to,omitempty"` // the id of a question; empty: the message is a question
}

func (h header) toBytes() []byte { return []byte(h.From + "\x00" + h.ReplyTo) }

// message is a question or a response, compressed and encrypted.
type message struct {
	header
	sealed []byte
}

// part is the content of one text.
type part struct {
	header
	Index  int    `json:"index"`
	IsLast bool   `json:"last"`
	Data   []byte `json:"data"`
}

// codec has one cipher for each receipt key.
type codec []cipher.AEAD

func newCodec(keys []epoch.ReceiptKey) (c codec) {
	for _, secret := range keys {
		derived := hmac.New(sha256.New, secret[:])
		derived.Write([]byte("forgeyard-relay-v1"))
		block, _ := aes.NewCipher(derived.Sum(nil))    // 32 bytes are a valid key
		aead, _ := cipher.NewGCMWithRandomNonce(block) // it accepts every block of package aes
		c = append(c, aead)
	}
	return c
}

// encode returns the texts of one message.
func (c codec) encode(h header, body any) ([]string, error) {
	var compressed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&compressed, gzip.BestSpeed) // the level is valid
	if err := errors.Join(json.NewEncoder(w).Encode(body), w.Close()); err != nil {
		return nil, fmt.Errorf("encode a message: %w", err)
	}
	sealed := c[0].Seal(nil, nil, compressed.Bytes(), h.toBytes())
	chunks := slices.Collect(slices.Chunk(sealed, partSize))
	if len(chunks) > maxParts {
		return nil, fmt.Errorf("encode a message: it has %d bytes, and may have %d", len(sealed), maxParts*partSize)
	}
	texts := make([]string, len(chunks))
	for i, data := range chunks {
		text, _ := json.Marshal(part{header: h, Index: i, IsLast: i == len(chunks)-1, Data: data}) // strings and numbers cannot fail
		texts[i] = string(text)
	}
	return texts, nil
}

var errForeignKey = errors.New("decrypt a message: its sender has another key; give all replicas the same receipt_key_file")

func (c codec) decode(m message, body any) error {
	for _, aead := range c {
		compressed, err := aead.Open(nil, nil, m.sealed, m.toBytes())
		if err != nil {
			continue
		}
		r, err := gzip.NewReader(bytes.NewReader(compressed))
		if err == nil {
			err = json.NewDecoder(r).Decode(body)
		}
		if err != nil {
			return fmt.Errorf("decode a message: %w", err)
		}
		return nil
	}
	return errForeignKey
}

// assembler joins the parts of a message. It drops a message of which a part is missing, as after a
// lost connection.
type assembler struct {
	current message
	next    int // the index of the part that continues it
}

// addPart returns the message that a text completes.
func (a *assembler) addPart(text string) (_ message, isComplete bool) {
	var p part
	if json.Unmarshal([]byte(text), &p) != nil {
		return message{}, false
	}
	if p.Index == 0 {
		*a = assembler{current: message{header: p.header}}
	}
	if p.header != a.current.header || p.Index != a.next || p.Index == maxParts {
		*a = assembler{}
		return message{}, false
	}
	a.current.sealed = append(a.current.sealed, p.Data...)
	a.next++
	if !p.IsLast {
		return message{}, false
	}
	m := a.current
	*a = assembler{}
	return m, true
}
