package sentinelv1

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// maxStatus is the size limit, in bytes, for a status with all findings. With 10,000 masters, it
// can exceed gRPC's default of 4 MiB.
const maxStatus = 128 << 20

// StatusWithAllProblems requests the status. If the verdict omits any problems, it repeats the
// request with all findings included.
func StatusWithAllProblems(
	ctx context.Context,
	c ClusterServiceClient,
	q *GetStatusRequest,
) (*GetStatusResponse, error) {
	s, err := c.GetStatus(ctx, q)
	var listed uint32
	for _, f := range s.GetVerdict().GetFindings() {
		if f.IsProblem() {
			listed++
		}
	}
	if listed >= s.GetVerdict().GetProblems() {
		return s, err
	}
	q = proto.CloneOf(q)
	q.AllFindings = true
	return c.GetStatus(ctx, q, grpc.MaxCallRecvMsgSize(maxStatus))
}

// IsProblem reports whether a finding is worse than a warning.
func (x *Finding) IsProblem() bool { return x.GetSeverity() == Severity_SEVERITY_PROBLEM }

// IsUrgent reports whether a finding is a problem, or is about clients that are or may be failing.
func (x *Finding) IsUrgent() bool {
	return x.IsProblem() || x.GetClientsFailing() || x.GetClientsMayFail()
}

// WorstProblems returns the most severe problem of each master that has one, keyed by master name.
// It takes the first, because a verdict lists its findings by severity. For a master without a problem,
// it returns the reason why its clients may be failing, if there is one.
func (x *Verdict) WorstProblems() map[string]*Finding {
	out := map[string]*Finding{}
	for _, f := range x.GetFindings() {
		name := f.GetMaster()
		if name != "" && (f.IsProblem() && !out[name].IsProblem() || f.GetClientsMayFail() && out[name] == nil) {
			out[name] = f
		}
	}
	return out
}
