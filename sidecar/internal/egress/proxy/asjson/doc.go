// Package asjson shows a body as JSON, so that one JSON Pointer names a value in every encoding
// of an API: JSON, YAML, and the protobuf encoding of Kubernetes. The provider always receives
// the original bytes.
//
// # Guarantees
//
//   - Of a Kubernetes object in protobuf, the result has the members that say which object and
//     version a request means, and whether it is a dry run. Of an error it has the message
//     (TestProtobufOfKubernetesClients).
//   - A body that two servers could read differently is an error
//     (TestABodyWithTwoReadingsIsAnError).
//   - A body of any other media type is returned as it is (TestOtherBodiesStayAsTheyAre).
//
// Not guaranteed: other members of a protobuf message, CBOR, and bodies in protobuf or YAML above
// 3 MiB, which is also the limit of the Kubernetes API server.
package asjson
