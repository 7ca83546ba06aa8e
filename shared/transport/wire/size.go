package wire

// MaxAnswer is the largest message that a caller accepts, in bytes. A set and a list are one
// message each, and 20,000 leases with the longest texts take about 55 MB.
const MaxAnswer = 64 << 20

// MaxSiteMessage is the size of the largest signed message of a site, in bytes: 1,000 domains and 10,000 ordinals.
const MaxSiteMessage = 16 << 20
