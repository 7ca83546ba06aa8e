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

// maxSiteMessageBody has room for the line breaks of a message, and for the request around it.
const maxSiteMessageBody = wire.MaxLetter + maxBody

// isSiteMessageRequest is true only for a user who may carry messages, so that nobody else gets the
// larger limit.
func isSiteMessageRequest(r *http.Request) bool {
	switch r.URL.Path {
	case pb.SiteService_AnswerQuestion_FullMethodName, pb.SiteService_LearnAnswer_FullMethodName, proto.Prefix + "domains/answer", proto.Prefix + "domains/learn":
		p, err := access.PersonOf(r.Context())
		return err == nil && checkMayCarryMessages(p) == nil
	}
	return false
}

// checkMayCarryMessages requires all tenants, because a message lists every domain.
func checkMayCarryMessages(p access.Person) error { return p.MayOn(access.Admin, access.AllTenants) }

// WriteQuestion implements the service.
func (s *SiteService) WriteQuestion(ctx context.Context, r *pb.WriteQuestionRequest) (*pb.SiteLetter, error) {
	return callAsUser(ctx, func(p access.Person) (*pb.SiteLetter, error) {
		if err := checkMayCarryMessages(p); err != nil {
			return nil, err
		}
		return s.signMessage(s.Service.Question(ctx, r.GetSite(), true))
	})
}

// AnswerQuestion implements the service.
func (s *SiteService) AnswerQuestion(ctx context.Context, r *pb.ReadLetterRequest) (*pb.SiteLetter, error) {
	return callAsUser(ctx, func(p access.Person) (*pb.SiteLetter, error) {
		question, err := s.verifyMessage(ctx, p, r)
		if err != nil {
			return nil, err
		}
		return s.signMessage(s.Service.Answer(ctx, question))
	})
}

// LearnAnswer implements the service.
func (s *SiteService) LearnAnswer(ctx context.Context, r *pb.ReadLetterRequest) (*pb.LearnAnswerResponse, error) {
	return callAsUser(ctx, func(p access.Person) (*pb.LearnAnswerResponse, error) {
		answer, err := s.verifyMessage(ctx, p, r)
		if err != nil {
			return nil, err
		}
		got, err := s.Service.Learn(ctx, answer)
		out := &pb.LearnAnswerResponse{From: answer.From, Counted: patternsToStrings(got.Counted), Ignored: patternsToStrings(got.Ignored), AskAgain: got.Behind || s.Service.Wishes(answer.From)}
		for _, pattern := range slices.Sorted(maps.Keys(got.Waits)) {
			out.Waits = append(out.Waits, &pb.DomainWarning{Pattern: string(pattern), Text: got.Waits[pattern]})
		}
		return out, err
	})
}

func (s *SiteService) verifyMessage(ctx context.Context, p access.Person, r *pb.ReadLetterRequest) (sites.Letter, error) {
	if err := checkMayCarryMessages(p); err != nil {
		return sites.Letter{}, err
	}
	return s.Link.Open(ctx, []byte(r.GetLetter()), func(ctx context.Context, from string) (domain.Peer, error) {
		if from == s.Service.Name() {
			return domain.Peer{}, domain.Refuse(domain.UnknownSite, "%s has written this itself; carry it to the other site", from)
		}
		return s.Service.Peer(ctx, from)
	})
}

// signMessage takes the results of a use case that writes a message.
func (s *SiteService) signMessage(message sites.Letter, err error) (*pb.SiteLetter, error) {
	if err != nil {
		return nil, err
	}
	text, err := s.Link.Seal(message)
	return &pb.SiteLetter{Letter: string(text), From: message.From, To: message.To}, err
}

func patternsToStrings(all []domain.Pattern) []string {
	var out []string
	for _, p := range all {
		out = append(out, string(p))
	}
	return out
}
