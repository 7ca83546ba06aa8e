package lease

import "fmt"

// WrongSite refuses a node whose authority.site is not the site of the authority.
const WrongSite Reason = "wrong-site"

// WrongSiteDetail names both sites. found is empty for an authority without a name.
func WrongSiteDetail(wanted, found string) string {
	if found == "" {
		return fmt.Sprintf("authority.site is %.63q, and the authority has no site.name", wanted)
	}
	return fmt.Sprintf("authority.site is %.63q, and the authority is site %.63q", wanted, found)
}
