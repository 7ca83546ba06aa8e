// Package sites runs the rules of package domain for one replica (DESIGN 5.10): it notices that the site
// came back, talks with the other sites, moves domains, and has the use cases of people.
//
// Every change reads the state, calls a rule, and stores the result if the state is still the same.
// What was looked at in between, such as the leases of a domain, therefore belongs to that state.
//
// # Guarantees
//
//   - An answer leaves after its change is stored and remembered outside the database (S5).
//   - A replica that is out answers, learns and decides nothing (S4).
//   - A handover and the pause after a take-over go on without the person and on any replica.
//   - Freezes, drains and ordinals are stored before the domain that they come with
//     (TestLuggageIsStoredBeforeTheDomainAndOnlyForTheOpenQuestion), and what was lifted at the other
//     site stays so (TestADomainReturnsAsTheOtherSiteLeftIt).
//   - People see and move only domains of their own tenants (I10).
//
// Not promised: that the word of a person at a take-over is true. It is checked as far as this site can.
package sites
