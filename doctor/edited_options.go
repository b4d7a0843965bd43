package doctor

import (
	"cmp"
	"fmt"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

// EditedOption is an option of a master that was edited in a node's configuration file, with its values in
// the file and in the cluster. It is never a secret.
type EditedOption struct{ Master, Name, File, Cluster string }

// checkEditedOptions adds one finding for each set of nodes whose files have the same unapplied edits,
// because applying one of those files is enough.
func checkEditedOptions(r *report, f Facts) {
	for _, same := range groupNodesBy(f.Nodes, describeEdits) {
		n := f.node(same.nodes[0])
		rep := &reporter{report: r, subject: Subject{Node: n.ID}}
		rep.withValue(n.Config.File).add("config_not_applied",
			"an edit of the configuration file on %s is not in effect: %s", text.JoinFirstFew(same.nodes, ", "),
			same.value)
	}
}

// describeEdits lists the first unapplied edits of a node. It returns "" if there are none.
func describeEdits(n Node) string {
	var all []string
	for _, e := range n.Config.EditedOptions {
		all = append(all, fmt.Sprintf("%s of %s is %s in the file, but %s in the cluster", e.Name, e.Master,
			cmp.Or(e.File, "empty"), cmp.Or(e.Cluster, "empty")))
	}
	return text.JoinFirstFew(all, "; ")
}
