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
	// sessionLifetime is how long a login is valid.
	sessionLifetime = 12 * time.Hour
	// maxSessions limits the number of sessions. A login beyond the limit evicts the oldest
	// session.
	maxSessions = 1000
)

// session is a user's login. Its credentials are passed with every API call, so a change of the
// password or the permissions also applies to existing sessions.
type session struct {
	user          string
	authorization string // The value of a Basic Authorization header.
	began         time.Time
}

// sessionStore holds this node's sessions, keyed by cookie value.
type sessionStore struct {
	mu    sync.Mutex
	byKey map[string]session
}

// cookieName returns the name of the session cookie. It includes the port, because a browser sends
// cookies to all ports of a host.
func cookieName(r *http.Request) string {
	_, port, _ := net.SplitHostPort(r.Host)
	return "sentineld" + port
}

// lookup returns the session that the request's cookie names. It deletes an expired session and
// returns false. It does not verify the credentials again.
func (s *sessionStore) lookup(r *http.Request) (session, bool) {
	cookie, err := r.Cookie(cookieName(r))
	if err != nil {
		return session{}, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	found, known := s.byKey[cookie.Value]
	if known && time.Since(found.began) > sessionLifetime {
		delete(s.byKey, cookie.Value)
		return session{}, false
	}
	return found, known
}

// create starts a session and returns the value for its cookie. The caller must have verified the
// password. create removes expired sessions, and evicts the oldest session at maxSessions.
func (s *sessionStore) create(user, password string) (key string) {
	key = rand.Text()
	s.mu.Lock()
	defer s.mu.Unlock()
	// Remove expired sessions promptly, because each holds a password.
	maps.DeleteFunc(s.byKey, func(_ string, old session) bool { return time.Since(old.began) > sessionLifetime })
	if len(s.byKey) >= maxSessions {
		var oldest string
		for k, other := range s.byKey {
			if oldest == "" || other.began.Before(s.byKey[oldest].began) {
				oldest = k
			}
		}
		delete(s.byKey, oldest)
	}
	s.byKey[key] = session{
		user: user, authorization: "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password)),
		began: time.Now(),
	}
	return key
}

// remove deletes the session that the request's cookie names, if there is one.
func (s *sessionStore) remove(r *http.Request) {
	if cookie, err := r.Cookie(cookieName(r)); err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.byKey, cookie.Value)
	}
}

// login verifies the user and password in the JSON body, and sets the cookie of a new session,
// which replaces any current one. A user without a password cannot log in.
func (d *Dashboard) login(w http.ResponseWriter, r *http.Request) {
	var given struct{ User, Password string }
	if err := json.NewDecoder(r.Body).Decode(&given); err != nil {
		writeError(w, status.Errorf(codes.InvalidArgument, "login: %v", err))
		return
	}
	user, in := d.access.Login(r.Context(), "HTTP", r.RemoteAddr, given.User, given.Password)
	switch {
	case !in:
		writeError(w, status.Error(codes.Unauthenticated, "wrong password, or the user does not exist or is disabled"))
		return
	case user.Open():
		writeError(w, status.Errorf(codes.Unauthenticated,
			"user %s has no password and cannot log in to the dashboard; set a password for this user", user.Name))
		return
	}
	d.sessions.remove(r)
	http.SetCookie(w, sessionCookie(r, d.sessions.create(given.User, given.Password), 0))
	w.WriteHeader(http.StatusNoContent)
}

// logout deletes the browser's session and its cookie. It responds with 204 even if there was no
// session.
func (d *Dashboard) logout(w http.ResponseWriter, r *http.Request) {
	d.sessions.remove(r)
	http.SetCookie(w, sessionCookie(r, "", -1))
	w.WriteHeader(http.StatusNoContent)
}

// sessionCookie returns the session cookie. An age of 0 keeps it until the browser closes, and a
// negative age deletes it.
func sessionCookie(r *http.Request, value string, age int) *http.Cookie {
	return &http.Cookie{
		Name: cookieName(r), Value: value, MaxAge: age, Path: "/dashboard/", HttpOnly: true, Secure: r.TLS != nil,
		SameSite: http.SameSiteStrictMode,
	}
}
