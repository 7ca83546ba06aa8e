package operatorapi

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/proto"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/wire"
)

// maxLetterBody has room for the line breaks of a letter, and for the request around it.
const maxLetterBody = wire.MaxLetter + maxBody

// carriesLetter reports whether a request may be as large as a letter: only that of somebody who may
// send one.
func carriesLetter(r *http.Request) bool {
	switch r.URL.Path {
	case pb.SiteService_AnswerQuestion_FullMethodName, pb.SiteService_LearnAnswer_FullMethodName, proto.Prefix + "domains/answer", proto.Prefix + "domains/learn":
		p, err := access.PersonOf(r.Context())
		return err == nil && mayCarry(p) == nil
	}
	return false
}

// mayCarry asks for all tenants, because a letter lists every domain.
func mayCarry(p access.Person) error { return p.MayOn(access.Admin, access.AllTenants) }

// WriteQuestion implements the service.
func (s *SiteService) WriteQuestion(ctx context.Context, r *pb.WriteQuestionRequest) (*pb.SiteLetter, error) {
	return forCaller(ctx, func(p access.Person) (*pb.SiteLetter, error) {
		if err := mayCarry(p); err != nil {
			return nil, err
		}
		return s.sealed(s.Service.Question(ctx, r.GetSite(), true))
	})
}

// AnswerQuestion implements the service.
func (s *SiteService) AnswerQuestion(ctx context.Context, r *pb.ReadLetterRequest) (*pb.SiteLetter, error) {
	return forCaller(ctx, func(p access.Person) (*pb.SiteLetter, error) {
		question, err := s.opened(ctx, p, r)
		if err != nil {
			return nil, err
		}
		return s.sealed(s.Service.Answer(ctx, question))
	})
}

// LearnAnswer implements the service.
func (s *SiteService) LearnAnswer(ctx context.Context, r *pb.ReadLetterRequest) (*pb.LearnAnswerResponse, error) {
	return forCaller(ctx, func(p access.Person) (*pb.LearnAnswerResponse, error) {
		answer, err := s.opened(ctx, p, r)
		if err != nil {
			return nil, err
		}
		got, err := s.Service.Learn(ctx, answer)
		out := &pb.LearnAnswerResponse{From: answer.From, Counted: patternTexts(got.Counted), Ignored: patternTexts(got.Ignored), AskAgain: s.Service.Wishes(answer.From)}
		for _, pattern := range slices.Sorted(maps.Keys(got.Waits)) {
			out.Waits = append(out.Waits, &pb.DomainWarning{Pattern: string(pattern), Text: got.Waits[pattern]})
		}
		return out, err
	})
}

func (s *SiteService) opened(ctx context.Context, p access.Person, r *pb.ReadLetterRequest) (sites.Letter, error) {
	if err := mayCarry(p); err != nil {
		return sites.Letter{}, err
	}
	return s.Link.Open(ctx, []byte(r.GetLetter()), func(ctx context.Context, from string) (domain.Peer, error) {
		if from == s.Service.Name() {
			return domain.Peer{}, domain.Refuse(domain.UnknownSite, "%s has written this itself; carry it to the other site", from)
		}
		return s.Service.Peer(ctx, from)
	})
}

// sealed takes the result of a use case that writes a letter.
func (s *SiteService) sealed(letter sites.Letter, err error) (*pb.SiteLetter, error) {
	if err != nil {
		return nil, err
	}
	text, err := s.Link.Seal(letter)
	return &pb.SiteLetter{Letter: string(text), From: letter.From, To: letter.To}, err
}

func patternTexts(all []domain.Pattern) []string {
	var out []string
	for _, p := range all {
		out = append(out, string(p))
	}
	return out
}
