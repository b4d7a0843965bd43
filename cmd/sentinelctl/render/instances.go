package render

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/charmbracelet/x/ansi"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/api/inventory"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Instances returns one row for each instance. Unknown values are shown as "?". If the table is wider than width
// and all known releases are the same, a footer replaces the RELEASE column. A width of 0 is unlimited.
func Instances(list []*sentinelv1.InstanceSummary, width int) (t *Table, footer string) {
	t = NewTable("MASTER", "ADDRESS", "ZONE", "ROLE", "STATE", "LAG", "KEYS", "MEMORY/MAX", "CLIENTS", "RELEASE")
	releases := map[string]bool{}
	for _, s := range list {
		lag, release := "", "?"
		if s.GetRole() == sentinelv1.Role_ROLE_REPLICA {
			lag = orUnknown(s.LagBytes, Bytes)
		}
		if s.Release != nil {
			release = s.GetRelease()
			releases[release] = true
			footer = "All instances with a current reading run " + Printable(release) + "."
		}
		t.Add(s.GetMaster(), client.HostPort(s.GetAddress()), s.GetZone(), Enum(s.GetRole()), stateWithMaintenance(s),
			lag, orUnknown(s.Keys, decimal), memoryUse(s), orUnknown(s.Clients, decimal), release)
	}
	t.OmitIfEmpty("ZONE")
	if width == 0 || len(releases) != 1 || t.unwrappedWidth() <= width {
		return t, ""
	}
	for _, row := range t.rows {
		row[len(row)-1] = ""
	}
	return t.OmitIfEmpty("RELEASE"), footer
}

// unwrappedWidth returns the width of a table with headings.
func (t *Table) unwrappedWidth() int {
	total := 2 * (len(t.head) - 1)
	for i, heading := range t.head {
		widest := len(heading)
		for _, row := range t.rows {
			widest = max(widest, ansi.StringWidth(row[i]))
		}
		total += widest
	}
	return total
}

// stateWithMaintenance returns the state, combined with the maintenance mode.
func stateWithMaintenance(s *sentinelv1.InstanceSummary) string {
	switch {
	case !s.GetMaintenance():
		return s.GetState()
	case s.GetState() == inventory.StateOK:
		return "maintenance"
	}
	return s.GetState() + ",maintenance"
}

// memoryUse returns the used memory and its limit, such as "1.5G/4G" or "980K/none".
func memoryUse(s *sentinelv1.InstanceSummary) string {
	switch {
	case s.UsedMemoryBytes == nil:
		return "?"
	case s.GetMaxMemoryBytes() == 0:
		return memorySize(s.GetUsedMemoryBytes()) + "/none"
	}
	return memorySize(s.GetUsedMemoryBytes()) + "/" + memorySize(s.GetMaxMemoryBytes())
}

// memorySize formats a size in the binary units of used_memory_human, with at most one decimal.
func memorySize(n int64) string {
	const units = "BKMGTPE"
	size, unit := float64(n), 0
	for size >= 1023.5 {
		size, unit = size/1024, unit+1
	}
	number := fmt.Sprintf("%.0f", size)
	if size < 100 {
		number = strings.TrimSuffix(fmt.Sprintf("%.1f", size), ".0")
	}
	return number + units[unit:unit+1]
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// orUnknown formats an optional number, or returns "?" if it is unset.
func orUnknown(n *int64, format func(int64) string) string {
	if n == nil {
		return "?"
	}
	return format(*n)
}
