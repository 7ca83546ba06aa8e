// Package dashboard serves the pages for operators on call, and for developers whose job waits. The
// server renders them with html/template. They work without JavaScript; with it, server-sent events
// keep them up to date. Lists come from package overview. A page of one scope, and every decision,
// goes to the same use cases as the API.
//
// Each topic has a Go file with its handlers, and a file in templates with its texts.
//
// # Guarantees
//
//   - Without a session, only the sign-in page and the assets are served
//     (TestEveryPageNeedsASession).
//   - A decision is a POST from this origin, with the secret of the session in its form
//     (TestADecisionFromAnotherSiteIsRefused). Sending the form twice decides once.
//   - A decision names the epoch that its page showed, and ends no other lease
//     (TestFC84_AForceReleaseAfterTheHolderChangedEndsNothing).
//   - The preview of a decision is a dry run of its rules (TestThePreviewOfADecisionIsWhatThenHappens,
//     TestEveryDecisionHasAPreviewCase).
//   - Every value that a template prints is escaped as HTML, and its invisible characters are
//     shown (TestTextsOfUsersStayText).
//   - Open tabs of the first page share their reads of the store (TestDecisionCache_LoadsOnceForEachBoardAndRights).
//   - No page has inline script or style, and the Content-Security-Policy allows none.
//
// Not guaranteed: that a list is newer than a few seconds.
//
// To test it:
//
//	make e2e PKG=./e2e/suites/dashboard
package dashboard
