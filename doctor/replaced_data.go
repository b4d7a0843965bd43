package doctor

import (
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// replacedDataAdvice is the advice about an instance that is quarantined with the data that a restore replaced.
const replacedDataAdvice = "check the master's data. If the restored data is gone, make this instance the master with " +
	"the first command, and run sentinelctl data restore again. That brings back the replaced data for now, and " +
	"loses all writes that only the master has. If the master's data is correct, discard this instance's data " +
	"instead. Each command shows which data it would destroy, and asks for confirmation"

// replicaWithReplacedData returns a running replica that has not resynced since a data restore. It returns the zero
// Addr if there is none, or if another replica has the restored data.
func (w MasterView) replicaWithReplacedData() (found raftfsm.Addr) {
	most := int64(-1)
	for _, in := range w.Master.Replicas() {
		switch o := w.Seen(in.Addr); {
		case !in.PredatesRestore:
			return raftfsm.Addr{}
		case !o.Down && o.Info != nil && in.Maintenance == nil && o.Info.Keys > most:
			found, most = in.Addr, o.Info.Keys
		}
	}
	return found
}

// adviseOnLostRestore sets the advice of f if the master has failed before any replica had the restored data.
func adviseOnLostRestore(f *Finding, w MasterView) {
	m, replica := w.Master, w.replicaWithReplacedData()
	f.setAdvice("only "+m.Address.String()+" had the restored data, so bring it back with its files if you can. "+
		"Otherwise promote "+replica.String()+", and run sentinelctl data restore again. The promotion brings back "+
		"the replaced data, and loses all writes since the restore",
		"sentinelctl failover "+text.Args(m.Name, "--force", "--to", replica.String()))
}
