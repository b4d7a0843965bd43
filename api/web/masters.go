package web

import (
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// httpStatusByCode maps the gRPC codes of a read to HTTP statuses. Any other code is an internal
// error.
var httpStatusByCode = map[codes.Code]int{
	codes.NotFound: http.StatusNotFound, codes.InvalidArgument: http.StatusBadRequest,
	codes.Unavailable:        http.StatusServiceUnavailable,
	codes.FailedPrecondition: http.StatusServiceUnavailable, codes.DeadlineExceeded: http.StatusServiceUnavailable,
	codes.Canceled: http.StatusServiceUnavailable,
}

// getMaster returns the result of GetMaster, read from the local state, as JSON.
func (s *Server) getMaster(r *http.Request) response {
	if _, err := parseQuery(r); err != nil {
		return badRequest(err)
	}
	got, err := s.app.GetMaster(r.Context(), &sentinelv1.GetMasterRequest{
		Name: r.PathValue("name"), Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL,
	})
	if err != nil {
		e, _ := status.FromError(err)
		code, known := httpStatusByCode[e.Code()]
		if !known {
			code = http.StatusInternalServerError
		}
		return response{status: code, text: e.Message()}
	}
	return response{status: http.StatusOK, ageMs: new(got.GetAgeMs()), json: sentinelv1.JSON(got)}
}

// balancerCheck is a load balancer's request about one of its servers.
type balancerCheck struct {
	st   *raftfsm.State
	m    *raftfsm.Master
	addr raftfsm.Addr
	// maxLag is in bytes. -1 means no limit.
	maxLag int64
	ageMs  int64
}

// isMaster responds with 200 if the addr parameter is the recorded or the announced address of the
// master, and otherwise with 503. It does not check whether the master is up.
func (s *Server) isMaster(r *http.Request) response {
	q, refused := s.parseBalancerCheck(r, "addr")
	if refused != nil {
		return *refused
	}
	if q.addr == q.m.Address || q.addr == q.st.Announced(q.m.Address) {
		return q.response(nil, "the master")
	}
	return q.response(fmt.Errorf("the master is %s", q.st.Announced(q.m.Address)), "the master")
}

// isReplica responds with 200 if this node sees the addr parameter as a working replica within the
// optional max-lag-bytes, and otherwise with 503.
func (s *Server) isReplica(r *http.Request) response {
	q, refused := s.parseBalancerCheck(r, "addr", "max-lag-bytes")
	if refused != nil {
		return *refused
	}
	return q.response(s.checkReplica(q), "a replica")
}

// response returns 200 if whyNot is nil, and otherwise 503 with the reason.
func (q balancerCheck) response(whyNot error, what string) response {
	if whyNot != nil {
		return response{
			status: http.StatusServiceUnavailable, ageMs: &q.ageMs, text: fmt.Sprintf("no: %s: %v", q.addr, whyNot),
		}
	}
	return response{
		status: http.StatusOK, ageMs: &q.ageMs, text: fmt.Sprintf("yes: %s is %s of %s", q.addr, what, q.m.Name),
	}
}

// checkReplica returns nil if the address is a replica that clients can read from, and otherwise
// the reason.
func (s *Server) checkReplica(q balancerCheck) error {
	i := slices.IndexFunc(q.m.Instances, func(in raftfsm.Instance) bool {
		return q.addr == in.Addr || q.addr == q.st.Announced(in.Addr)
	})
	if i < 0 {
		return fmt.Errorf("is not an instance of %s", q.m.Name)
	}
	return api.CheckReadable(s.o.Fleet, q.st, q.m, q.m.Instances[i], q.maxLag, time.Now())
}

// parseBalancerCheck parses a request and looks up its master in the local state. parameters lists
// the allowed query parameters. On failure, it returns the error response.
func (s *Server) parseBalancerCheck(r *http.Request, parameters ...string) (balancerCheck, *response) {
	refuse := func(a response) (balancerCheck, *response) { return balancerCheck{}, &a }
	values, err := parseQuery(r, parameters...)
	if err != nil {
		return refuse(badRequest(err))
	}
	q := balancerCheck{maxLag: -1}
	if q.addr, err = raftfsm.ParseAddr(values.Get("addr")); err != nil {
		return refuse(badRequest(fmt.Errorf("addr: %w", err)))
	}
	if v := values.Get("max-lag-bytes"); v != "" {
		n, err := strconv.ParseUint(v, 10, 64)
		if err != nil || n > math.MaxInt64 {
			return refuse(badRequest(fmt.Errorf("max-lag-bytes: %q: expected a whole number of bytes, 0 or more", v)))
		}
		q.maxLag = int64(n)
	}
	st, age, err := s.o.Node.Local()
	if err != nil {
		return refuse(response{status: http.StatusServiceUnavailable, text: err.Error()})
	}
	q.st, q.ageMs = st, -1
	if age >= 0 {
		q.ageMs = age.Milliseconds()
	}
	name := r.PathValue("name")
	m, ok := st.Master(name)
	if !ok {
		return refuse(response{
			status: http.StatusNotFound, ageMs: &q.ageMs, text: fmt.Sprintf("no master named %q", name),
		})
	}
	q.m = m
	return q, nil
}

// parseQuery parses the query parameters of a request. It rejects unknown and repeated ones,
// because a misspelled limit would silently not apply.
func parseQuery(r *http.Request, known ...string) (url.Values, error) {
	values, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, fmt.Errorf("query: %w", err)
	}
	for name, given := range values {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("unknown parameter %q", name)
		}
		if len(given) > 1 {
			return nil, fmt.Errorf("%s is given %d times", name, len(given))
		}
	}
	return values, nil
}

func badRequest(err error) response {
	return response{status: http.StatusBadRequest, text: err.Error()}
}
