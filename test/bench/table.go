package main

import (
	"slices"
	"strings"
)

// markdownTable contains the cells of a table. The first row has the column headings.
type markdownTable [][]string

// parseTable reads a Markdown table whose cells contain no "|".
func parseTable(text string) markdownTable {
	var t markdownTable
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "| ") {
			continue // the rule below the headings
		}
		cells := strings.Split(strings.Trim(line, "|\n"), "|")
		for i, cell := range cells {
			cells[i] = strings.TrimSpace(cell)
		}
		t = append(t, cells)
	}
	return t
}

// split returns the rows that have a value in the named column, and the other rows.
func (t markdownTable) split(column string) (filled, empty markdownTable) {
	filled, empty = markdownTable{t[0]}, markdownTable{t[0]}
	i := slices.Index(t[0], column)
	for _, row := range t[1:] {
		if row[i] != "" {
			filled = append(filled, row)
		} else {
			empty = append(empty, row)
		}
	}
	return filled, empty
}

// format returns the named columns in Markdown, or an empty string if the table has only headings.
func (t markdownTable) format(columns ...string) string {
	if len(t) == 1 {
		return ""
	}
	var b strings.Builder
	for n, row := range t {
		for _, column := range columns {
			b.WriteString("| " + row[slices.Index(t[0], column)] + " ")
		}
		b.WriteString("|\n")
		if n == 0 {
			b.WriteString("|" + strings.Repeat("---|", len(columns)) + "\n")
		}
	}
	return b.String()
}
