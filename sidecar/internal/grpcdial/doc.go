// Package grpcdial makes gRPC clients for the operator API of an authority.
//
// gRPC looks up a name in the background, while the timeout of the call runs. Here the call does the lookup, so
// a timeout of package lookup does not count it (TestNewClient_WaitsForASlowLookup). As in gRPC, the connection
// passes the proxy of HTTPS_PROXY, which then resolves the name (TestNewClient_UsesTheProxy).
package grpcdial
