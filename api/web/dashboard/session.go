package dashboard

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// sessionLife is how long a login holds.
	sessionLife = 12 * time.Hour
	// maxSessions bounds how many hold; one more ends the oldest.
	maxSessions = 1000
)

// session is somebody's login. Each call brings it to the API, so that it ends when the password or the rights do.
type session struct {
	user          string
	authorization string // of HTTP's Basic scheme
	began         time.Time
}

// sessions are those of this node, by the values of their cookies.
type sessions struct {
	mu sync.Mutex
	by map[string]session
}

// cookieName has the port in it: a browser sends cookies to all ports of a host.
func cookieName(r *http.Request) string {
	_, port, _ := net.SplitHostPort(r.Host)
	return "sentineld" + port
}

func (s *sessions) of(r *http.Request) (session, bool) {
	cookie, err := r.Cookie(cookieName(r))
	if err != nil {
		return session{}, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	found, known := s.by[cookie.Value]
	if known && time.Since(found.began) > sessionLife {
		delete(s.by, cookie.Value)
		return session{}, false
	}
	return found, known
}

func (s *sessions) begin(user, password string) (key string) {
	key = rand.Text()
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.by, func(_ string, old session) bool { return time.Since(old.began) > sessionLife }) // each has a password
	if len(s.by) >= maxSessions {
		var oldest string
		for k, other := range s.by {
			if oldest == "" || other.began.Before(s.by[oldest].began) {
				oldest = k
			}
		}
		delete(s.by, oldest)
	}
	s.by[key] = session{user: user, authorization: "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password)), began: time.Now()}
	return key
}

func (s *sessions) end(r *http.Request) {
	if cookie, err := r.Cookie(cookieName(r)); err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.by, cookie.Value)
	}
}

func (d *Dashboard) login(w http.ResponseWriter, r *http.Request) {
	var given struct{ User, Password string }
	if err := json.NewDecoder(r.Body).Decode(&given); err != nil {
		refuse(w, status.Errorf(codes.InvalidArgument, "login: %v", err))
		return
	}
	user, in := d.access.Login(r.Context(), "HTTP", r.RemoteAddr, given.User, given.Password)
	switch {
	case !in:
		refuse(w, status.Error(codes.Unauthenticated, "wrong password, or the user does not exist or is disabled"))
		return
	case user.Open():
		refuse(w, status.Errorf(codes.Unauthenticated, "user %s has no password and cannot log in to the dashboard; set a password for this user", user.Name))
		return
	}
	d.sessions.end(r)
	http.SetCookie(w, cookie(r, d.sessions.begin(given.User, given.Password), 0))
	w.WriteHeader(http.StatusNoContent)
}

func (d *Dashboard) logout(w http.ResponseWriter, r *http.Request) {
	d.sessions.end(r)
	http.SetCookie(w, cookie(r, "", -1))
	w.WriteHeader(http.StatusNoContent)
}

func cookie(r *http.Request, value string, age int) *http.Cookie {
	return &http.Cookie{
		Name: cookieName(r), Value: value, MaxAge: age, Path: "/dashboard/", HttpOnly: true, Secure: r.TLS != nil, SameSite: http.SameSiteStrictMode,
	}
}
