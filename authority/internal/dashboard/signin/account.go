package signin

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/jwtclaims"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

const (
	pathSeparator = '.'
	// subjectPrefix begins the name of a user whose address may be that of somebody else.
	subjectPrefix = "sub:"
	// maxListed is how many groups or claims a message names.
	maxListed = 20
)

// account is what the provider says about a user. A claim of the ID token comes before that of UserInfo.
type account struct {
	cfg         OIDCConfig
	subject     string
	idToken     jwtclaims.Set
	userInfo    jwtclaims.Set // nil if it was not read
	userInfoErr error
}

func (a account) findClaim(path string) any {
	if v := a.idToken.Find(path, pathSeparator); v != nil && v != "" {
		return v
	}
	return a.userInfo.Find(path, pathSeparator)
}

func (a account) claimedName() string {
	name, _ := a.findClaim(a.cfg.NameClaim).(string)
	return name
}

func (a account) claimedGroups() []string { return jwtclaims.Strings(a.findClaim(a.cfg.GroupsClaim)) }

func (a account) needsUserInfo() bool {
	verified, _ := a.emailStatus()
	return a.claimedName() == "" || a.findClaim(a.cfg.GroupsClaim) == nil || (a.cfg.NameClaim == jwtclaims.Email && !verified)
}

// emailStatus counts a verification only if it came together with this address. A denial counts
// unless it is about another address. It ignores case, as people.users does.
func (a account) emailStatus() (verified bool, deniedBy string) {
	for _, source := range []jwtclaims.Set{a.idToken, a.userInfo} {
		address, _ := source[jwtclaims.Email].(string)
		if address != "" && !strings.EqualFold(address, a.claimedName()) {
			continue
		}
		ok, denied := source.EmailStatus()
		verified, deniedBy = verified || (ok && address != "" && address == a.claimedName()), cmp.Or(deniedBy, denied)
	}
	return verified && deniedBy == "", deniedBy
}

// chooseName returns the name that decides the roles under people.users, stands in the audit log,
// and tells two operators apart. So it is never an address that the user could have made up.
func (a account) chooseName() (string, error) {
	name := a.claimedName()
	verified, deniedBy := a.emailStatus()
	switch {
	case name == "":
		return "", fmt.Errorf("the user has no name: %s", a.describeMissingClaim(a.cfg.NameClaim, "name_claim"))
	case a.cfg.NameClaim != jwtclaims.Email:
		return name, nil
	case deniedBy != "":
		return "", fmt.Errorf("the identity provider has not verified the address %.254q (claim %s); verify it there, or change dashboard.oidc.name_claim", name, deniedBy)
	case strings.HasPrefix(strings.ToLower(name), subjectPrefix):
		return "", fmt.Errorf("the claim email is %.254q, which is not an address; correct it at the identity provider", name)
	case verified || a.cfg.TrustEmail:
		return name, nil
	case a.userInfoErr != nil: // with the subject, an outage would give one operator a second name
		return "", fmt.Errorf("the ID token has no claim email_verified or xms_edov for %.254q, and %w; try again, or see dashboard.oidc.name_claim and trust_email", name, a.userInfoErr)
	}
	// Subjects are case-sensitive, and a name with @ is not.
	return subjectPrefix + strings.NewReplacer("%", "%25", "@", "%40").Replace(a.subject), nil
}

// describeUnusedAddress explains a name that begins with subjectPrefix.
func (a account) describeUnusedAddress() string {
	return fmt.Sprintf("The address %.254q does not count without the claim email_verified or xms_edov; "+
		"have the provider send one, or set dashboard.oidc.trust_email if no user can choose their address", a.claimedName())
}

// explainNoRole returns the error for a user who has this name and no role.
func (a account) explainNoRole(name string) error {
	text := a.describeGroups()
	if name != a.claimedName() {
		text += ". " + a.describeUnusedAddress()
	}
	return fmt.Errorf("the user %.300s has no role here: the name is not in people.users, and %s", name, text)
}

// describeGroups says why no group gives a role.
func (a account) describeGroups() string {
	path := a.cfg.GroupsClaim
	list, isList := a.findClaim(path).([]any)
	switch {
	case len(a.claimedGroups()) > 0:
		return fmt.Sprintf("people.groups has none of the groups in the claim %q (%s); ask an administrator for a role", path, quoteList(a.claimedGroups()))
	case a.hasGroupOverage():
		return fmt.Sprintf(`the identity provider left out the claim %q, as Entra ID does above 200 groups; in the token configuration there, choose "Groups assigned to the application"`, path)
	case isList && len(list) == 0:
		return fmt.Sprintf("the claim %q is empty; ask an administrator to add the user to a group", path)
	}
	return a.describeMissingClaim(path, "groups_claim")
}

// hasGroupOverage reports whether the token refers to another service for the groups (Core 5.6.2).
func (a account) hasGroupOverage() bool {
	elsewhere, _ := a.idToken["_claim_names"].(map[string]any)
	return elsewhere[a.cfg.GroupsClaim] != nil || (a.cfg.GroupsClaim == "groups" && a.idToken["hasgroups"] != nil)
}

// describeMissingClaim names the claims that came, without their values. key is the setting for path.
func (a account) describeMissingClaim(path, key string) string {
	if v := a.findClaim(path); v != nil && v != "" {
		return fmt.Sprintf("the claim %q has the wrong type; dashboard.oidc.%s must lead to text, with dots for a nested claim", path, key)
	}
	text := fmt.Sprintf("the ID token has no claim %q (it has %s)", path, quoteList(slices.Sorted(maps.Keys(a.idToken))))
	switch {
	case a.userInfoErr != nil:
		text += ", and " + a.userInfoErr.Error()
	case a.userInfo != nil:
		text += fmt.Sprintf(", nor has UserInfo (it has %s)", quoteList(slices.Sorted(maps.Keys(a.userInfo))))
	}
	return fmt.Sprintf("%s; check dashboard.oidc.%s and scopes", text, key)
}

func quoteList(values []string) string {
	var quoted []string
	for _, v := range values {
		quoted = append(quoted, fmt.Sprintf("%.100q", v))
	}
	return safetext.JoinFirst(quoted, maxListed, ", ")
}
