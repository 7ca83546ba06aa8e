package errorform

import (
	"encoding/json"
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// Form is how the clients of a provider expect an error. The zero value is the problem document.
type Form string

// The forms. The documentation of the package shows each.
const (
	Git        Form = "git"
	Google     Form = "google"
	Kubernetes Form = "kubernetes"
	Message    Form = "message"
	NPM        Form = "npm"
	OCI        Form = "oci"
	S3         Form = "s3"
	Stripe     Form = "stripe"
	Terraform  Form = "terraform"
	Vault      Form = "vault"
)

func (f *Form) UnmarshalText(text []byte) error {
	all := []Form{Git, Google, Kubernetes, Message, NPM, OCI, S3, Stripe, Terraform, Vault}
	*f = Form(text)
	if !slices.Contains(all, *f) {
		return fmt.Errorf("%q: must be one of %s", text, all)
	}
	return nil
}

// Refusal is what a form is made of.
type Refusal struct {
	Status  int
	Code    string
	Detail  string
	Problem any // encodes as the problem document: a JSON object with at least one member
}

const (
	problemType = "application/problem+json"
	jsonType    = "application/json"
)

type object = map[string]any

// Write returns the response to a refused request that had this header.
func (f Form) Write(r Refusal, request http.Header) (contentType string, body []byte) {
	accept := strings.Join(request.Values("Accept"), ",")
	text := "forgeyard: " + r.Code + ": " + safetext.Visible(r.Detail)
	switch {
	case strings.Contains(accept, problemType):
		return problemType, mustEncodeJSON(r.Problem)
	case f == Kubernetes && (strings.Contains(accept, "application/") || request.Get("Upgrade") != ""):
		// k8s.io/client-go rest/request.go, transformResponse: it decodes by Content-Type, also after it asked for protobuf.
		status := object{"kind": "Status", "apiVersion": "v1", "metadata": object{}, "status": "Failure", "message": text, "code": r.Status}
		return jsonType, mustEncodeJSON(status)
	case f == S3 && isFromS3Client(request):
		return "application/xml", encodeS3Error(r.Code, text)
	case f == Git && strings.HasPrefix(request.Get("User-Agent"), "git/"):
		// git/git remote-curl.c, show_http_message: it prints text/plain only.
		return "text/plain; charset=utf-8", []byte(text + "\n")
	}
	more := f.extraJSONMembers(r, text)
	if more == nil {
		return problemType, mustEncodeJSON(r.Problem)
	}
	// Join the two JSON objects into one.
	problem := mustEncodeJSON(r.Problem)
	problemWithoutEnd := problem[:len(problem)-len("}\n")]
	moreWithoutStart := mustEncodeJSON(more)[len("{"):]
	return jsonType, slices.Concat(problemWithoutEnd, []byte(","), moreWithoutStart)
}

// extraJSONMembers returns what a form adds to the problem document, or nil.
func (f Form) extraJSONMembers(r Refusal, text string) object {
	switch f {
	case Message, Git:
		return object{"message": text}
	case OCI:
		return object{"errors": []object{{"code": ociErrorCode(r.Status), "message": text}}}
	case Vault:
		return object{"errors": []string{text}}
	case NPM:
		return object{"error": text}
	case Stripe:
		return object{"error": object{"type": "api_error", "code": r.Code, "message": text}}
	case Google:
		reason := object{"domain": "forgeyard", "reason": r.Code, "message": text}
		return object{"error": object{"code": r.Status, "message": text, "errors": []object{reason}}}
	case Terraform: // without this a user reads "already locked: ID=", and runs force-unlock
		return object{"ID": text}
	default:
		return nil
	}
}

// isFromS3Client reports whether a request has a header that only clients of S3 send.
func isFromS3Client(request http.Header) bool {
	for name := range request {
		if strings.HasPrefix(name, "X-Amz-") || strings.HasPrefix(name, "Amz-Sdk-") {
			return true
		}
	}
	return strings.HasPrefix(request.Get("Authorization"), "AWS")
}

func encodeS3Error(code, text string) []byte {
	body, err := xml.Marshal(struct {
		XMLName       xml.Name `xml:"Error"`
		Code, Message string
	}{Code: code, Message: text})
	if err != nil {
		panic("errorform: encode XML: " + err.Error()) // texts always encode
	}
	return slices.Concat([]byte(xml.Header), body, []byte("\n"))
}

func mustEncodeJSON(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic("errorform: encode JSON: " + err.Error()) // texts and numbers always encode
	}
	return append(safetext.JSON(text), '\n')
}

// ociErrorCode returns DENIED, a code of the OCI specification, unless a retry can help. Clients
// such as crane retry UNKNOWN, the code of docker's registry for other errors, whatever the status
// is (google/go-containerregistry, pkg/v1/remote/transport/error.go).
func ociErrorCode(status int) string {
	if status >= http.StatusInternalServerError {
		return "UNKNOWN"
	}
	return "DENIED"
}
