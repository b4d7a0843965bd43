package api

import (
	"context"
	"encoding/base64"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// TestEveryRPCRequiresAnACLPermission calls every RPC without credentials, as a user that may only
// look up masters, and as an administrator.
func TestEveryRPCRequiresAnACLPermission(t *testing.T) {
	// The gate delays each failed login after the tenth by a second, so the test runs in virtual
	// time.
	synctest.Test(t, func(t *testing.T) {
		users, err := acl.Parse(
			"user default on >door\nuser app on >sesame +sentinel|get-master-addr-by-name +subscribe &+switch-master\nuser ada on >hush &* +@all",
		)
		if err != nil {
			t.Fatal(err)
		}
		r := newHarness(t, func(o *Options) {
			o.Access = access.New(o.Log)
			o.Access.SetFileUsers(users)
			o.Protected = true // This no longer has any effect.
		})
		as := func(login string) context.Context {
			ctx := peer.NewContext(t.Context(), &peer.Peer{Addr: &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1}})
			if login == "" {
				return ctx
			}
			return metadata.NewIncomingContext(ctx,
				metadata.Pairs("authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(login))))
		}
		mayLookUp := map[string]bool{
			sentinelv1.SentinelService_GetMaster_FullMethodName:    true,
			sentinelv1.SentinelService_WatchMasters_FullMethodName: true,
			sentinelv1.SentinelService_ReportProxy_FullMethodName:  true,
		}
		g := grpc.NewServer()
		r.server.Register(g)
		// served by package diagnosis
		sentinelv1.RegisterDiagnoseServiceServer(g, sentinelv1.UnimplementedDiagnoseServiceServer{})
		n := 0
		for service, info := range g.GetServiceInfo() {
			for _, m := range info.Methods {
				method := "/" + service + "/" + m.Name
				permission, known := requiredCommands[method]
				if !known || permission != noPermission && acl.CategoriesOf(permission) == nil {
					t.Errorf("%s: got the ACL permission %q, want one that a user can be granted", method, permission)
					continue
				}
				n++
				for login, want := range map[string]codes.Code{
					"": codes.Unauthenticated, "ada:wrong": codes.Unauthenticated, "app:sesame": codes.PermissionDenied,
					"ada:hush": codes.OK,
				} {
					if permission == noPermission || login == "app:sesame" && mayLookUp[method] {
						want = codes.OK
					}
					if _, err := r.server.auth.authorize(as(login), method); status.Code(err) != want {
						t.Errorf("%s as %q: got %v, want %v", method, login, err, want)
					}
				}
			}
		}
		if n != len(requiredCommands) {
			t.Errorf("got %d RPCs and %d ACL permissions, want one for each RPC", n, len(requiredCommands))
		}
		ctx, err := r.server.auth.authorize(as("ada:hush"), sentinelv1.AdminService_RemoveMaster_FullMethodName)
		if got := r.server.auth.actor(ctx); err != nil || got != "ada@192.0.2.1" {
			t.Errorf("the actor is %q, %v; want ada@192.0.2.1", got, err)
		}
		_, err = r.server.auth.authorize(as("ada:wrong"), sentinelv1.AdminService_RemoveMaster_FullMethodName)
		if strings.Contains(err.Error(), "wrong\"") {
			t.Errorf("got error %v, want none with the password", err)
		}
	})
}

// TestUserWithUnparsableRulesCannotLogIn checks that a cluster user cannot log in if only a later
// version can parse its rules. This matters most for the default user.
func TestUserWithUnparsableRulesCannotLogIn(t *testing.T) {
	r := newHarness(t)
	for name, line := range map[string]string{
		"default": "user default on >door +later", "ada": "user ada on >hush +@all", "bob": "user eve on nopass +@all",
	} {
		r.node.MustCommit(t, &raftlogv1.Command{
			Op: &raftlogv1.Command_SetUser{SetUser: &raftlogv1.SetUser{Name: name, Line: line}},
		})
	}
	users := clusterUsers(r.node.State())
	if got := strings.Join(users.Lines(), "\n"); users.Default().Open() || strings.Contains(got, "eve") ||
		strings.Count(got, " off ") != 2 {
		t.Errorf("got\n%s; want the default user to be closed, two disabled users, and no mention of eve", got)
	}
}

// TestWatchClosesWhenItsUserLosesPermission checks that a watch ends when its user is removed or
// loses permission, even on an idle cluster, and even if an identical user is added immediately.
func TestWatchClosesWhenItsUserLosesPermission(t *testing.T) {
	// The rules of consecutive changes. No rules removes the user.
	for name, after := range map[string][][]string{
		"removed":                    {nil},
		"removed and added again":    {nil, {"on", ">hush", "+subscribe", "&+switch-*"}},
		"permission revoked":         {{"-subscribe"}},
		"permission revoked briefly": {{"resetchannels"}, {"&+switch-*"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newHarness(t, func(o *Options) { o.Access = access.New(o.Log) })
			set := func(rules []string) {
				t.Helper()
				var err error
				if rules == nil {
					_, err = r.server.admin.RemoveUser(t.Context(), &sentinelv1.RemoveUserRequest{Name: "ada"})
				} else {
					_, err = r.server.admin.SetUser(t.Context(), &sentinelv1.SetUserRequest{Name: "ada", Rules: rules})
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			set([]string{"on", ">hush", "+subscribe", "&+switch-*"})
			login := metadata.AppendToOutgoingContext(t.Context(), "authorization",
				"Basic "+base64.StdEncoding.EncodeToString([]byte("ada:hush")))
			w, err := r.app.WatchMasters(login, &sentinelv1.WatchMastersRequest{})
			if err == nil {
				_, err = w.Recv()
			}
			if err != nil {
				t.Fatal(err)
			}
			set([]string{"+ping"}) // This removes no permission.
			for _, rules := range after {
				set(rules)
			}
			for err == nil {
				_, err = w.Recv()
			}
			if status.Code(err) != codes.PermissionDenied {
				t.Errorf("the watch ended with %v, want PermissionDenied", err)
			}
		})
	}
}

// TestWatchRequiresChannelPermissions checks that a user receives no more events over gRPC than
// over the Sentinel protocol.
func TestWatchRequiresChannelPermissions(t *testing.T) {
	for _, tt := range []struct {
		channels        string
		masters, events bool
	}{{"resetchannels", false, false}, {"&+switch-*", true, false}, {"&+sdown", false, false}, {"&*", true, true}} {
		user, err := acl.New("ada").With("+subscribe", "+psubscribe", tt.channels)
		if err != nil {
			t.Fatal(err)
		}
		masters, events := IsAllowed(user, sentinelv1.SentinelService_WatchMasters_FullMethodName),
			IsAllowed(user, sentinelv1.SentinelService_WatchEvents_FullMethodName)
		if masters != tt.masters || events != tt.events {
			t.Errorf("got %s: masters %v, events %v; want %v, %v", tt.channels, masters, events, tt.masters, tt.events)
		}
	}
}
