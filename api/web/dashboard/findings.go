package dashboard

import (
	"bytes"
	"fmt"

	"github.com/raftsentinel/raftsentinel/doctor/incident"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// incidentsJSON returns the first maxFindings entries of a verdict's incidents, and the number of findings
// that they do not cover.
func incidentsJSON(v *sentinelv1.Verdict) []byte {
	all, more := incident.Entries(v), int(v.GetProblems()+v.GetWarnings())
	var entries [][]byte
	for _, e := range all[:min(len(all), maxFindings)] {
		entries, more = append(entries, sentinelv1.JSON(e.Finding)), more-e.Size()
	}
	return fmt.Appendf(nil, `{"entries":[%s],"more":%d}`, bytes.Join(entries, []byte(",")), more)
}

// problem is the part of a finding that the list of all masters needs.
type problem struct {
	Code           string `json:"code"`
	Settling       bool   `json:"settling"`
	ClientsFailing bool   `json:"clients_failing"`
}

// trimFindings modifies v to keep only its first maxFindings findings and those about the given
// master. It returns the worst problem of every master that has one, determined before trimming.
//
// It also drops the served masters, so that a healthy cluster sends no names. They are the masters
// that existed at the revision of the status, and are neither unknown nor failing.
func trimFindings(v *sentinelv1.Verdict, master string) map[string]problem {
	worst := map[string]problem{}
	for name, f := range v.WorstProblems() {
		worst[name] = problem{f.GetCode(), f.GetSettling(), f.GetClientsFailing()}
	}
	var kept []*sentinelv1.Finding
	for i, f := range v.GetFindings() {
		if i < maxFindings || master != "" && f.GetMaster() == master {
			kept = append(kept, f)
		}
	}
	v.Findings, v.CommonCauses, v.ServedMasters = kept, nil, nil
	return worst
}
