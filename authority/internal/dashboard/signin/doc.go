// Package signin identifies the user of a browser. Users sign in with their token, or
// through OpenID Connect. The session is a sealed cookie, so every replica can read it.
//
// # Guarantees
//
//   - Scripts cannot read the cookie, and it contains no token (TestTheCookieHidesItsToken).
//   - Rights are looked up for each request. A session ends with the reload that removes its
//     token or its user (TestASessionEndsWithItsToken).
//   - A session ends after Lifetime, whatever the browser keeps (TestASessionExpires).
//   - An identity provider is believed only for the sign-in that this browser has begun, and an
//     e-mail address only if the provider has not marked it as unverified (TestOIDC...).
//
// Not guaranteed: that signing out ends a copy of the cookie. Remove the token for that.
package signin
