package session

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

func TestOnlyARefusedCallIsRepeatedWithTheNextLogin(t *testing.T) {
	const admin, fallback = "Basic YTpi", "Basic ZGVmYXVsdDpj" // a:b and default:c
	f := &fallbackLogin{logins: []Login{{"a", "b"}, {"", "c"}}}
	for _, step := range []struct {
		name                  string
		admin, fallback, want codes.Code
		sent                  []string
	}{
		{"a failed call", codes.Unavailable, codes.OK, codes.Unavailable, []string{admin}},
		{"an older node", codes.Unauthenticated, codes.OK, codes.OK, []string{admin, fallback}},
		{"the same node", codes.Unauthenticated, codes.OK, codes.OK, []string{fallback}},
		{"no login", codes.Unauthenticated, codes.PermissionDenied, codes.Unauthenticated, []string{fallback, admin}},
		{"a newer node", codes.OK, codes.PermissionDenied, codes.OK, []string{fallback, admin}},
	} {
		var sent []string
		node := func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
			md, _ := metadata.FromOutgoingContext(ctx)
			sent = append(sent, md.Get("authorization")...)
			return status.Error(
				map[string]codes.Code{admin: step.admin, fallback: step.fallback}[sent[len(sent)-1]],
				"",
			)
		}
		err := f.invoke(t.Context(), "", nil, nil, nil, node)
		if status.Code(err) != step.want || !slices.Equal(sent, step.sent) {
			t.Errorf("%s: got %v after %q; want %v after %q", step.name, err, sent, step.want, step.sent)
		}
	}
}
