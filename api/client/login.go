package client

import (
	"cmp"
	"context"
	"encoding/base64"

	"google.golang.org/grpc"
)

// WithLogin authenticates every call as a user of the cluster. An empty user means the default
// user. The password is sent in plain text, so use transport credentials, such as [WithTLS], on an
// untrusted network.
func WithLogin(user, password string) grpc.DialOption {
	user = cmp.Or(user, "default")
	return grpc.WithPerRPCCredentials(login("Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))))
}

// login is the value of the authorization header.
type login string

// GetRequestMetadata implements [credentials.PerRPCCredentials].
func (l login) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": string(l)}, nil
}

// RequireTransportSecurity implements [credentials.PerRPCCredentials].
func (login) RequireTransportSecurity() bool { return false }

// String keeps the password out of printed output.
func (login) String() string { return "login" }
