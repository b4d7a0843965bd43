// Package leaks proves that a generated setup keeps its secrets.
//
// [Check] runs one node of the setup on loopback, and plants a marked secret of every kind. It then makes every call
// that the servers know, without credentials and as an application. No mark may appear in a reply, a log, a webhook
// request, a debug bundle or a world-readable file.
//
// A new call is covered automatically. The RPCs come from gRPC reflection, the Sentinel commands from COMMAND, and the
// HTTP routes from the route tables in the source of api/web.
package leaks
