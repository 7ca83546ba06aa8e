// Package transport carries the cards and messages of package sites: by HTTPS to the other site's
// operator API, or as files.
//
//	GET  /v1/sites/card?nonce=N   the signed card of the site; anybody may ask
//	POST /v1/sites/questions      a signed question; the body of the response is the signed answer
//
// A sealed text is a JWS in compact form (RFC 7515, EdDSA) by the first key of the site. Each further
// key adds "~" and a JWS without the payload (appendix F). One signature of a known key is enough, so
// a new key is trusted as long as the former one is in the file. The type in the header keeps cards,
// messages and fencing tokens apart.
//
// # Guarantees
//
//   - The payload of a message is decoded only after its signature was checked. A question above
//     64 KiB is read only after a signature in the header Forgeyard-Site.
//   - Callers without a known key cause at most 20 reads of the store a second, one at a time, and
//     see no internal error.
//   - A message goes only to a server whose certificate is valid for the address, under the roots of
//     this site or the CA that the other site has signed. No redirect is followed, no proxy is used.
//
// Not guaranteed: that a message is new. The rules count an answer for an open question only (S6).
package transport
