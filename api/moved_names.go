package api

import (
	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/preflight"
)

// Error is an alias of [apierror.Error].
type Error = apierror.Error

// ForceHint is [apierror.ForceHint].
const ForceHint = apierror.ForceHint

// Aliases of the types of package preflight.
type (
	Inspector      = preflight.Inspector
	Inspection     = preflight.Inspection
	Refusal        = preflight.MissingPermission
	ActiveSentinel = preflight.ActiveSentinel
)

// Functions of packages apierror and preflight, for callers that do not import these yet.
var (
	ReasonOf           = apierror.ReasonOf
	MetaOf             = apierror.MetaOf
	MessageWithoutHint = apierror.MessageWithoutHint
	Introduce          = preflight.IdentifySentinels
	SentinelWords      = preflight.DescribeSentinels
	SentinelsReason    = preflight.SentinelsPauseReason
)
