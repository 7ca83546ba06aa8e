package faults_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net/url"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// grpcProtocol is a provider of unary gRPC calls over HTTP/2 without TLS. It is written
// out in frames: no server of a library would break in the middle of one.
func grpcProtocol() protocol {
	return protocol{receive: receiveRPC, answer: answerRPC(), hear: heedSettings}
}

// receiveRPC reads frames up to the end of the call's message, or a part of that.
func receiveRPC(c io.ReadWriter, much part) error {
	if _, err := io.CopyN(io.Discard, c, int64(len(http2.ClientPreface))); err != nil {
		return err
	}
	for {
		frame, err := http2.ReadFrameHeader(c)
		if err != nil {
			return err
		}
		length := int64(frame.Length)
		breaks := frame.Type == http2.FrameData && much == half
		if breaks {
			length /= 2
		}
		if _, err := io.CopyN(io.Discard, c, length); err != nil {
			return err
		}
		if breaks || frame.Type == http2.FrameData && frame.Flags.Has(http2.FlagDataEndStream) {
			return nil
		}
	}
}

// heedSettings reads until the client has taken the server's settings.
func heedSettings(c io.Reader) error {
	for {
		frame, err := http2.ReadFrameHeader(c)
		if err != nil {
			return err
		}
		if _, err := io.CopyN(io.Discard, c, int64(frame.Length)); err != nil {
			return err
		}
		if frame.Type == http2.FrameSettings && frame.Flags.Has(http2.FlagSettingsAck) {
			return nil
		}
	}
}

// answerRPC is a whole answer to the first call of a connection.
func answerRPC() string {
	var out, fields bytes.Buffer
	to, encoder := http2.NewFramer(&out, nil), hpack.NewEncoder(&fields)
	head := func(last bool, pairs ...string) error {
		fields.Reset()
		for i := 0; i < len(pairs); i += 2 {
			if err := encoder.WriteField(hpack.HeaderField{Name: pairs[i], Value: pairs[i+1]}); err != nil {
				return err
			}
		}
		return to.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: fields.Bytes(), EndHeaders: true, EndStream: last})
	}
	message, err := proto.Marshal(&testpb.SimpleResponse{Payload: &testpb.Payload{Body: bytes.Repeat([]byte("x"), 1000)}})
	prefix := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))) // not compressed
	if err := errors.Join(err, to.WriteSettings(), head(false, ":status", "200", "content-type", "application/grpc"),
		to.WriteData(1, false, append(prefix, message...)), head(true, "grpc-status", "0")); err != nil {
		panic(err) // a buffer takes everything
	}
	return out.String()
}

// callRPC makes one unary call, under a key where there is one.
func callRPC(key string) func(context.Context, *cell) string {
	return func(ctx context.Context, c *cell) string {
		base, err := url.Parse(c.hold.GetBaseUrls()[c.id()])
		if err != nil {
			return err.Error()
		}
		conn, err := grpc.NewClient("passthrough:///"+base.Host, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err.Error()
		}
		defer conn.Close()
		callCtx := ctx
		if key != "" {
			callCtx = metadata.AppendToOutgoingContext(ctx, "idempotency-key", key)
		}
		var tail metadata.MD
		err = conn.Invoke(callCtx, base.Path+testpb.TestService_UnaryCall_FullMethodName,
			&testpb.SimpleRequest{Payload: &testpb.Payload{Body: []byte(requestText())}}, &testpb.SimpleResponse{}, grpc.Trailer(&tail))
		if ctx.Err() != nil {
			return "(gone)"
		}
		said := append([]string{status.Code(err).String()}, tail["forgeyard-refusal"]...)
		if len(tail["idempotent-replayed"]) > 0 {
			said = append(said, "replayed")
		}
		return strings.Join(said, " ")
	}
}
