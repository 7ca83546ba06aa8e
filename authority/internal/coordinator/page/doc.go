// Package page splits the lists of the API into pages.
//
// Each list has a total order by a key that does not change while a row exists. A token holds
// the key of the last row of a page, and the next page starts after that key. The authority
// keeps nothing between two pages, so any replica can continue a list.
//
// # Guarantees
//
//   - A caller that follows the tokens gets every row that stayed in the list exactly once,
//     whichever other rows come and go (TestRowsThatStayAreReadOnce).
//   - A token is valid only for the list and the filters that it was made for. Any other text is
//     refused with an *input.Error (TestATokenIsBoundToItsListAndFilters, FuzzToken).
//   - A list of history is counted only as far as the request asks (TestWithTotal), and a search that
//     takes too long says how to narrow it (TestLimitSearch).
//
// Not guaranteed: that the pages show one moment, or that a token is secret or cannot be forged.
// A token grants nothing: the rights of the caller are checked for every page.
package page
