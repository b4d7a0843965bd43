package sentinelv1

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// maxStatus bounds, in bytes, a status with all findings: that of 10,000 masters may be larger than the 4 MiB that gRPC takes.
const maxStatus = 128 << 20

// StatusWithAllProblems asks for a status. Where its verdict omits problems, it asks again for all findings.
func StatusWithAllProblems(ctx context.Context, c ClusterServiceClient, q *GetStatusRequest) (*GetStatusResponse, error) {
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

// WorstProblems returns the first problem of each master that has one, by the master's name.
func (x *Verdict) WorstProblems() map[string]*Finding {
	out := map[string]*Finding{}
	for _, f := range x.GetFindings() {
		if name := f.GetMaster(); f.IsProblem() && name != "" && out[name] == nil {
			out[name] = f
		}
	}
	return out
}
