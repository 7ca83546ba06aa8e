// Package signin identifies the user of a browser. Users sign in with their token, or
// through OpenID Connect. The session is a sealed cookie, so every replica can read it.
//
// # Guarantees
//
//   - Scripts cannot read the cookie, and it contains no token (TestTheCookieHidesItsToken).
//   - Rights are looked up for each request. A session ends with the reload that removes its
//     token or its user (TestASessionEndsWithItsToken), and stays ended if they are put back
//     (TestEndRemoved_OutlastsTheReturnOfTheToken).
//   - A session ends after Lifetime, whatever the browser keeps (TestASessionExpires).
//   - Every replica refuses a session that was signed out (TestEnd_RefusesACopyOnEveryReplica).
//   - An identity provider is believed only for the sign-in that this browser has begun
//     (TestAnIDTokenMustBelongToThisAttemptAndClient), and UserInfo only for the same subject
//     (TestUserInfoSuppliesWhatTheIDTokenLacks).
//   - An address is the name of a user only if it is verified, or the operator trusts the provider
//     (TestAnUnverifiedAddressGivesNeitherRolesNorAName). A cookie that names no provider gives no name
//     (TestCookieWithoutProviderGivesNoName).
//   - No sign-in succeeds with a cookie that browsers drop (TestManyGroupsFitIntoTheCookie).
//
// Not guaranteed: that a replica which cannot read the store learns of a sign-out on another one.
package signin
