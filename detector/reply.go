package detector

import "strings"

// ClassifyReply classes the reply to a probe from its text without the leading type byte: "PONG", or the text of an
// error. "" is no reply.
func ClassifyReply(text string) ReplyClass {
	word, _, _ := strings.Cut(text, " ")
	switch word {
	case "":
		return ReplyNone
	case "PONG":
		return ReplyPong
	case "LOADING":
		return ReplyLoading
	case "MASTERDOWN":
		return ReplyMasterDown
	case "NOAUTH", "WRONGPASS", "NOPERM":
		return ReplyAuth
	case "BUSY":
		return ReplyBusy
	case "MISCONF":
		return ReplyMisconf
	case "DENIED":
		return ReplyProtected
	}
	// Redis before 6 has no code of its own for a rejected password.
	if strings.HasPrefix(text, "ERR invalid password") || strings.HasPrefix(text, "ERR operation not permitted") {
		return ReplyAuth
	}
	return ReplyOther
}

// Acceptable reports whether a reply of this class proves that the instance does its work, or will do it without help:
// +PONG, -LOADING and -MASTERDOWN, as in Redis Sentinel.
func (c ReplyClass) Acceptable() bool {
	return c == ReplyPong || c == ReplyLoading || c == ReplyMasterDown
}

// Fault says in words what is wrong with an instance that answers so, where that is known.
func (c ReplyClass) Fault() string {
	switch c {
	case ReplyBusy:
		return "busy: a script or function is blocking it"
	case ReplyMisconf:
		return "MISCONF: it cannot save its data and rejects writes; check its log and its disk"
	case ReplyProtected:
		return "protected mode: it accepts only local connections; set a password on it, or set protected-mode no"
	default:
		return ""
	}
}

// String is the lower-case word for c.
func (c ReplyClass) String() string {
	switch c {
	case ReplyNone:
		return "none"
	case ReplyPong:
		return "pong"
	case ReplyLoading:
		return "loading"
	case ReplyMasterDown:
		return "masterdown"
	case ReplyAuth:
		return "auth"
	case ReplyBusy:
		return "busy"
	case ReplyMisconf:
		return "misconf"
	case ReplyProtected:
		return "protected"
	case ReplyOther:
	}
	return "other"
}
