package dashboard

import (
	"cmp"
	"html/template"
	"net/http"
	"net/url"
	"slices"
)

// This file keeps what a user has entered into a form whose decision has failed.

// uncertainField marks a form that is sent again after an attempt with an unknown outcome.
const uncertainField = "uncertain"

// isDecision reports whether the request is a form that decides.
func (r *request) isDecision() bool {
	return r.Method == http.MethodPost && !slices.Contains([]string{"/sign-in", "/sign-out", "/theme"}, r.URL.Path)
}

// unappliedView is the result of a form that this request has not applied, unless uncertainField is set.
func (r *request) unappliedView(status int, why string) view {
	if r.Value(uncertainField) != "" {
		return messageView(status, "It is unknown whether your decision was stored.", why)
	}
	return messageView(status, "Nothing was changed.", why)
}

// formOutageView is the result of a form during an outage of the store.
func (r *request) formOutageView() view {
	mayHaveDecided := !r.asksForPreview() && r.Board != nil // without a board, no handler runs
	if mayHaveDecided {
		r.PostForm.Set(uncertainField, "1")
		r.Form.Set(uncertainField, "1")
	}
	return r.unappliedView(http.StatusServiceUnavailable, "the database did not respond. "+
		"Send the form again: it takes effect once, also if an earlier attempt was stored")
}

// signInAgainView leads a user who was signed out to the sign-in, and from there back to the form.
func (r *request) signInAgainView() view {
	return view{Redirect: pageURL("/sign-in", "unsent", "1", "next", r.filledFormAddress())}
}

// filledFormAddress returns the page of the form with what was entered. Long lists of boxes are left out.
func (r *request) filledFormAddress() template.URL {
	for _, without := range [][]string{nil, {"scope", "call"}} {
		if address, fits := r.previewAddress(without...); fits {
			return address
		}
	}
	return r.Here()
}

// unappliedForm is what a page offers of a form that it does not show.
type unappliedForm struct {
	Text    string
	Address template.URL
	Resend  url.Values // after an outage: the fields, with the same command id
}

// Unapplied returns nil unless the page is the response to a decision of a user who is signed in.
func (f frame) Unapplied() *unappliedForm {
	if !f.isDecision() || f.Secret == "" {
		return nil
	}
	form := &unappliedForm{Text: cmp.Or(f.Value("reason"), f.Value("seen")), Address: f.filledFormAddress()}
	if f.Status >= http.StatusInternalServerError {
		form.Resend = f.PostForm
	}
	return form
}
