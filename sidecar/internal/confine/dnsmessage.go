//go:build linux

package confine

import (
	"encoding/binary"
	"io"
	"net/netip"
	"strings"

	"golang.org/x/net/dns/dnsmessage"
)

// opcodeQuery is a lookup. Other operations, such as an update (RFC 2136), write.
const opcodeQuery dnsmessage.OpCode = 0

// dnsMessage is what the run reads of a query or a response. It passes on the bytes as they are.
type dnsMessage struct {
	header    dnsmessage.Header
	question  dnsmessage.Question     // the first one; zero if there is none
	addresses map[string][]netip.Addr // by name
}

// parseDNS fails only for a message without a header. Of a damaged one it returns what it could read.
func parseDNS(b []byte) (m dnsMessage, err error) {
	var p dnsmessage.Parser
	if m.header, err = p.Start(b); err != nil {
		return m, err
	}
	if m.question, err = p.Question(); err != nil || p.SkipAllQuestions() != nil {
		return m, nil
	}
	m.addresses = map[string][]netip.Addr{}
	// An answer may belong to an alias of the name, but the job knows only the name.
	m.readAddresses(&p, p.AnswerHeader, p.SkipAnswer, func(dnsmessage.Name) string { return m.host() })
	if p.SkipAllAuthorities() == nil { // the targets of SRV and MX come with their addresses
		m.readAddresses(&p, p.AdditionalHeader, p.SkipAdditional, formatHost)
	}
	return m, nil
}

// readAddresses reads one section.
func (m dnsMessage) readAddresses(p *dnsmessage.Parser, next func() (dnsmessage.ResourceHeader, error), skip func() error, hostOf func(dnsmessage.Name) string) {
	for record, err := next(); err == nil; record, err = next() {
		var address netip.Addr
		switch record.Type {
		case dnsmessage.TypeA:
			var body dnsmessage.AResource
			body, err = p.AResource()
			address = netip.AddrFrom4(body.A)
		case dnsmessage.TypeAAAA:
			var body dnsmessage.AAAAResource
			body, err = p.AAAAResource()
			address = netip.AddrFrom16(body.AAAA)
		default:
			err = skip()
		}
		if err != nil {
			return
		}
		host := hostOf(record.Name)
		if address.IsValid() {
			m.addresses[host] = append(m.addresses[host], address)
		}
	}
}

func formatHost(name dnsmessage.Name) string {
	return strings.ToLower(strings.TrimSuffix(name.String(), "."))
}

func (m dnsMessage) host() string { return formatHost(m.question.Name) }

func (m dnsMessage) isForAddresses() bool {
	return m.question.Type == dnsmessage.TypeA || m.question.Type == dnsmessage.TypeAAAA
}

// buildResponse answers the question of m with those of the addresses that have its type.
func (m dnsMessage) buildResponse(code dnsmessage.RCode, addresses []netip.Addr) ([]byte, error) {
	response := dnsmessage.Message{
		ID:                 m.header.ID,
		OpCode:             m.header.OpCode,
		RCode:              code,
		Response:           true,
		RecursionDesired:   m.header.RecursionDesired,
		RecursionAvailable: true}
	if m.question.Name.Length > 0 {
		response.Questions = []dnsmessage.Question{m.question}
	}
	header := dnsmessage.ResourceHeader{Name: m.question.Name, Class: m.question.Class}
	for _, address := range addresses[:min(len(addresses), maxOwnAnswers)] {
		if address.Is4() && m.question.Type == dnsmessage.TypeA {
			response.Answers = append(response.Answers, dnsmessage.Resource{Header: header, Body: &dnsmessage.AResource{A: address.As4()}})
		} else if address.Is6() && m.question.Type == dnsmessage.TypeAAAA {
			response.Answers = append(response.Answers, dnsmessage.Resource{Header: header, Body: &dnsmessage.AAAAResource{AAAA: address.As16()}})
		}
	}
	return response.Pack()
}

// maxOwnAnswers keeps a response below the 512 bytes that every client takes over UDP.
const maxOwnAnswers = 8

// readFramed reads one message of DNS over TCP (RFC 1035, 4.2.2).
func readFramed(from io.Reader) ([]byte, error) {
	var length uint16
	if err := binary.Read(from, binary.BigEndian, &length); err != nil {
		return nil, err
	}
	message := make([]byte, length)
	_, err := io.ReadFull(from, message)
	return message, err
}

func writeFramed(to io.Writer, message []byte) error {
	_, err := to.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(message))), message...))
	return err
}
