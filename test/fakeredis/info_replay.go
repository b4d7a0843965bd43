package fakeredis

import "strings"

// ReplayInfo makes INFO return the requested sections of text, which is a real server's reply to
// INFO everything, with LF line endings. INFO then no longer reflects the state of the instance.
func (i *Instance) ReplayInfo(text string) {
	i.change(func() { i.recordedInfo = strings.ReplaceAll(strings.TrimSpace(text), "\n", "\r\n") })
}

// selectSections returns the sections of an INFO reply for whose lower-case names wants returns true.
func selectSections(text string, wants func(name string) bool) string {
	var selected []string
	for section := range strings.SplitSeq(text, "\r\n\r\n") {
		heading, _, _ := strings.Cut(section, "\r\n")
		if wants(strings.ToLower(strings.TrimPrefix(heading, "# "))) {
			selected = append(selected, section+"\r\n")
		}
	}
	return strings.Join(selected, "\r\n")
}
