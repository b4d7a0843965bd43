package top

import "strings"

// Key handles a key press. name is the key's name, such as "down" or "f3", and text is the text
// that the key types, if any.
func (m *Model) Key(name, text string) {
	if name == "f10" {
		m.ended = true
		return
	}
	if m.prompt != promptNone && m.typed(name, text) {
		return
	}
	switch name {
	case "q":
		m.ended = true
	case "f1", "?", "h":
		m.turn(pageHelp)
	case "f5", "p":
		m.turn(pageProblems)
	case "f7", "e":
		m.turn(pageEvents)
	case "esc", "backspace", "left":
		if m.page == pageMasters && m.filter != "" && name == "esc" {
			m.filter = ""
			m.arrange()
		}
		m.turn(pageMasters)
	case "enter", "right":
		if m.page == pageMasters && len(m.shown) > 0 {
			m.mark(m.place())
			m.turn(pageMaster)
		}
	case "f3", "/":
		m.turn(pageMasters)
		m.prompt, m.search = promptSearch, ""
	case "n":
		m.find(m.place() + 1)
	case "f4", "\\":
		m.turn(pageMasters)
		m.prompt = promptFilter
	case "f6", ">":
		m.sort = (m.sort + 1) % len(orders)
		m.arrange()
	case "i", "I":
		m.upward = !m.upward
		m.arrange()
	default:
		m.move(name)
	}
}

// turn opens a page, or returns to the master list if that page is already open.
func (m *Model) turn(to page) {
	if m.page == to {
		to = pageMasters
	}
	m.page, m.first = to, 0
}

// typed handles a key while a prompt is open. It returns false if the prompt does not use the key.
func (m *Model) typed(name, text string) bool {
	field := &m.search
	if m.prompt == promptFilter {
		field = &m.filter
	}
	switch name {
	case "enter":
		m.prompt = promptNone
		return true
	case "esc":
		*field, m.prompt = "", promptNone
	case "backspace":
		if runes := []rune(*field); len(runes) > 0 {
			*field = string(runes[:len(runes)-1])
		}
	case "f3":
		if m.prompt == promptSearch {
			m.find(m.place() + 1)
		}
		return true
	default:
		if text == "" {
			return false
		}
		*field += text
	}
	if m.prompt == promptSearch && m.search != "" {
		m.find(m.place())
	}
	m.arrange()
	return true
}

// move handles a navigation key. It moves the selection in the master list, and scrolls other
// pages.
func (m *Model) move(name string) {
	const far = 1 << 30
	by := map[string]int{"up": -1, "down": 1, "pgup": 1 - m.space(), "pgdown": m.space() - 1, "home": -far, "end": far}[strings.ToLower(name)]
	switch {
	case by == 0:
	case m.page == pageMasters:
		m.mark(m.place() + by)
	default:
		m.first = max(0, min(m.first+by, len(m.text())-m.space()))
	}
}
