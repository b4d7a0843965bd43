package raftfsm

// Exclusion is a reason why an instance is never chosen for promotion, however healthy it is. It applies until
// an operator changes the configuration. Its value is also the rejection code of the [Candidate].
type Exclusion string

// These are the results of [ExclusionOf].
const (
	NotExcluded        Exclusion = ""
	ExcludedByLoopback Exclusion = "loopback"
	ExcludedByWildcard Exclusion = "wildcard"
	ExcludedByPriority Exclusion = "priority"
)

// UnknownPriority is the replica-priority of an instance that has not been read, or is in the master role, in
// which Redis reports none. It excludes nothing.
const UnknownPriority = -1

// ExclusionOf decides whether the instance at a, with the given replica-priority, may ever be promoted in place
// of master. It returns [ExcludedByPriority] only if another priority would end the exclusion.
//
// Callers check the temporary conditions, such as health, lag, maintenance and quarantine. [Apply] must not call
// this function, so that its rules can change without a feature level.
func ExclusionOf(a, master Addr, priority int) Exclusion {
	switch {
	case a.IsLoopback() != master.IsLoopback():
		return ExcludedByLoopback
	case IsUnusableWildcard(a.Host, master.Host):
		return ExcludedByWildcard
	case priority == 0:
		return ExcludedByPriority
	}
	return NotExcluded
}

// MayEverPromote reports whether no [Exclusion] applies to the instance at a, which has the given replica-priority.
func (m *Master) MayEverPromote(a Addr, priority int) bool {
	return ExclusionOf(a, m.Address, priority) == NotExcluded
}

// IsExclusion reports whether the rejection code of a [Candidate] is an [Exclusion].
func IsExclusion(rejection string) bool {
	e := Exclusion(rejection)
	return e == ExcludedByLoopback || e == ExcludedByWildcard || e == ExcludedByPriority
}
