package transport

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/transport/apiserver"
)

// Prefix begins the paths of Handler.
const Prefix = "/v1/sites/"

const (
	cardPath      = Prefix + "card"
	questionsPath = Prefix + "questions"
	passHeader    = "Forgeyard-Site"
	sealedMedia   = "application/jose"

	maxNonce = 64
)

// refusal is the body of a response that is not sealed.
type refusal struct {
	Refusal string `json:"refusal"`
}

// server answers other sites.
type server struct {
	link  *Link
	site  *sites.Service
	reads *cardReader
	log   *zap.Logger
}

// Handler serves the paths below Prefix. It needs no bearer token.
func (l *Link) Handler(site *sites.Service, log *zap.Logger) http.Handler {
	s := &server{link: l, site: site, reads: newCardReader(l.clock, site.Hello), log: log}
	routes := http.NewServeMux()
	routes.HandleFunc("GET "+cardPath, s.handleCard)
	routes.HandleFunc("POST "+questionsPath, s.handleQuestion)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		r = apiserver.Limits{Bytes: MaxQuestion, Within: apiserver.BodyTimeout}.Bound(w, r)
		if site.Name() == "" {
			writeRefusal(w, http.StatusNotFound, "that authority is no site; set site.name and site.key_file in its configuration")
			return
		}
		routes.ServeHTTP(w, r)
	})
}

func (s *server) handleCard(w http.ResponseWriter, r *http.Request) {
	nonce := r.URL.Query().Get("nonce")
	if len(nonce) > maxNonce {
		writeRefusal(w, http.StatusBadRequest, fmt.Sprintf("the nonce must have at most %d bytes", maxNonce))
		return
	}
	var text []byte
	c, err := s.reads.awaitFreshCard(r.Context())
	if err == nil {
		text, err = s.link.signJWS(cardType, c.Name, card{c, nonce})
	}
	s.writeSealedOrError(w, text, err, zap.DebugLevel)
}

func (s *server) handleQuestion(w http.ResponseWriter, r *http.Request) {
	q, err := s.readSignedQuestion(w, r)
	var refused *domain.RefusedError
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		why := fmt.Sprintf("a question must have at most %d bytes, and %d without the header %s",
			MaxQuestion, maxUnauthenticated, passHeader)
		writeRefusal(w, http.StatusRequestEntityTooLarge, why)
	case errors.As(err, &refused):
		s.log.Debug("a question is not believed", zap.String("from", r.RemoteAddr), zap.Error(err))
		writeRefusal(w, http.StatusForbidden, refused.Detail)
	case err != nil:
		s.writeSealedOrError(w, nil, err, zap.DebugLevel)
	default:
		var text []byte
		a, err := s.site.Answer(r.Context(), q)
		if err == nil {
			text, err = s.link.Seal(a)
		}
		s.writeSealedOrError(w, text, err, zap.InfoLevel)
	}
}

// readSignedQuestion takes a long body only from a known site, so that unknown callers cannot fill the memory.
func (s *server) readSignedQuestion(w http.ResponseWriter, r *http.Request) (sites.Message, error) {
	body := http.MaxBytesReader(w, r.Body, maxUnauthenticated)
	if pass := r.Header.Get(passHeader); pass != "" {
		if _, err := s.authenticateEnvelope(r.Context(), passType, []byte(pass)); err != nil {
			return sites.Message{}, err
		}
		body = r.Body
	}
	text, err := io.ReadAll(body)
	if err != nil {
		return sites.Message{}, errors.Join(err, domain.Refuse(Malformed, "the question has not arrived whole"))
	}
	e, err := s.authenticateEnvelope(r.Context(), messageType, text)
	if err != nil {
		return sites.Message{}, err
	}
	return e.decodeMessage()
}

// authenticateEnvelope uses the cached keys. It reads the store only if they do not fit,
// because another replica may have stored the site a moment ago.
func (s *server) authenticateEnvelope(ctx context.Context, kind string, text []byte) (envelope, error) {
	e, err := parseEnvelope(kind, text)
	if err != nil || e.verifySender(ctx, s.site.KnownPeer) == nil {
		return e, err
	}
	if _, err := s.reads.awaitFreshCard(ctx); err != nil {
		return envelope{}, err
	}
	return e, e.verifySender(ctx, s.site.KnownPeer)
}

// writeSealedOrError keeps the text of an internal error in the log.
func (s *server) writeSealedOrError(w http.ResponseWriter, sealed []byte, err error, level zapcore.Level) {
	var refused *domain.RefusedError
	switch {
	case err == nil:
		w.Header().Set("Content-Type", sealedMedia)
		_, _ = w.Write(sealed) // the caller retries
	case errors.As(err, &refused):
		writeRefusal(w, http.StatusConflict, refused.Detail)
	case errors.Is(err, domaincache.ErrWaits):
		writeRefusal(w, http.StatusServiceUnavailable, err.Error())
	default:
		s.log.Log(level, "respond to another site", zap.Error(err))
		writeRefusal(w, http.StatusServiceUnavailable, "that site cannot use its database now")
	}
}

func writeRefusal(w http.ResponseWriter, status int, why string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(refusal{why}) // the caller retries
}
