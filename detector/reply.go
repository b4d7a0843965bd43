package detector

import "strings"

// ClassifyReply classifies the reply to a probe. text is "PONG" or an error message, without the
// leading type byte. An empty text means that there was no reply.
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
	// Before version 6, Redis has no dedicated error code for a wrong password.
	if strings.HasPrefix(text, "ERR invalid password") || strings.HasPrefix(text, "ERR operation not permitted") {
		return ReplyAuth
	}
	return ReplyOther
}

// Acceptable reports whether the reply shows that the instance works or will recover without help.
// As in Redis Sentinel, these replies are +PONG, -LOADING and -MASTERDOWN.
func (c ReplyClass) Acceptable() bool {
	return c == ReplyPong || c == ReplyLoading || c == ReplyMasterDown
}

// Fault returns a message for operators about a BUSY, MISCONF or protected-mode reply. It returns
// "" for every other class, including authentication errors.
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

// String returns the name of the class in lower case.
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
