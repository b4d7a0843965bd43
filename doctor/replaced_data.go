package doctor

import (
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// replacedDataAdvice is the advice about an instance that is quarantined with the data that a restore replaced.
const replacedDataAdvice = "check the master's data. If it has the restored data, discard this instance's data. " +
	"Otherwise make this instance the master, and run sentinelctl data restore again. The promotion brings back the " +
	"replaced data, and loses all writes that only the master has. Each command shows which data it would destroy, " +
	"and asks for confirmation"

// replicaWithReplacedData returns a running replica that has not resynced since a data restore. It returns the zero
// Addr if there is none, if a running replica has the restored data, or if a hold rules out a forced failover.
func (w MasterView) replicaWithReplacedData() (found raftfsm.Addr) {
	most := int64(-1)
	for _, in := range w.Master.Replicas() {
		switch o := w.Seen(in.Addr); {
		case o.Down || o.Info == nil:
		case !in.PredatesRestore || w.Master.Hold != nil:
			return raftfsm.Addr{}
		case in.Maintenance == nil && o.Info.Keys > most:
			found, most = in.Addr, o.Info.Keys
		}
	}
	return found
}

// adviseOnLostRestore sets the advice of f if the master has failed, and no running replica has the restored data.
func adviseOnLostRestore(f *Finding, w MasterView) {
	m, replica := w.Master, w.replicaWithReplacedData()
	f.setAdvice(m.Address.String()+" had the restored data, but no running replica has it. "+
		"If you can, start an instance whose files have that data. "+
		"Otherwise promote "+replica.String()+", and run sentinelctl data restore again. The promotion brings back "+
		"the replaced data, and loses all writes since the restore",
		"sentinelctl failover "+text.Args(m.Name, "--force", "--to", replica.String()))
	f.Brief = "if no instance can start with the restored data, promote " + replica.String() + ", which brings " +
		"back the replaced data and loses all writes since the restore"
}
