package failover_test

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	onlyConnects  = "it only affects how a node connects to an instance"
	onlyNotifies  = "it only affects notifications, after a decision has been made"
	readOnly      = "it changes nothing"
	notAboutGroup = "it changes nothing that the rules read"
)

// irrelevantOptions gives the reason why an option is not in [optionValues].
var irrelevantOptions = map[string]string{
	"auth-user":              onlyConnects,
	"auth-pass":              onlyConnects,
	"former-auth-user":       onlyConnects,
	"former-auth-pass":       onlyConnects,
	"rename-command":         onlyConnects,
	"tls":                    onlyConnects,
	"notification-script":    onlyNotifies,
	"client-reconfig-script": onlyNotifies,
}

func TestSchedulesDrawEveryOption(t *testing.T) {
	for _, option := range raftfsm.OptionTable() {
		values := slices.Concat(optionValues[option.Name], userOptionValues[option.Name],
			rewriteOptionValues[option.Name])
		values = slices.Compact(slices.Sorted(slices.Values(values)))
		if drawn, irrelevant := len(values) > 1, irrelevantOptions[option.Name] != ""; drawn == irrelevant {
			t.Errorf("option %s must have either several optionValues or a reason in irrelevantOptions", option.Name)
		}
	}
}

// commandEvents names the event in [chances] that plays a method of the gRPC API.
var commandEvents = map[string]string{
	"MonitorMaster":      "an operator removes the group and monitors I",
	"RemoveMaster":       "an operator removes the group and monitors I",
	"UpdateMaster":       "an operator sets O",
	"ResetMasters":       "an operator resets the group",
	"ForgetReplica":      "an operator forgets I",
	"FailoverMaster":     "an operator forces a failover to I",
	"SwitchoverMaster":   "an operator requests a switchover to I",
	"StartMaintenance":   "an operator puts I into maintenance",
	"EndMaintenance":     "an operator takes I out of maintenance",
	"DiscardQuarantine":  "an operator discards the data of I",
	"PauseMaster":        "an operator pauses the group",
	"ResumeMaster":       "an operator resumes the group",
	"TransferLeadership": "node n becomes the leader",
	"DrainNode":          "an operator drains node n",
	"UndrainNode":        "an operator undrains node n",
	"CreateBackup":       "an operator takes a backup",
	"RestoreBackup":      "an operator recovers the cluster from the backup",
	"SetZone":            "an operator assigns the addresses of zone Z",
	"RemoveZone":         "an operator removes zone Z",
	"DrainZone":          "an operator drains zone Z",
	"UndrainZone":        "an operator undrains zone Z",
	"SuspendFailback":    "a rolling restart suspends the failback for T",
	"ResumeFailback":     "an operator resumes the failback",
}

// irrelevantCommands gives the reason why a method that is not a query is not in [commandEvents].
var irrelevantCommands = map[string]string{
	"DrainHost":         "it consists of switchovers, maintenance and the drain of a node, which are all drawn",
	"UndrainHost":       "it ends maintenance and the drain of a node, which are both drawn",
	"RemoveNode":        "clusters of both sizes are drawn, and test/sim changes the membership under faults",
	"UpdateSettings":    "the settings affect host names, the failover brake and the removal of nodes, but no rule",
	"RecordSafeRestart": "only doctor reads the record",
	"RecordStateBackup": "only doctor reads the record",
	"RecordDataBackup":  "only doctor reads the record",
	"DismissBackup":     "only doctor reads the record",
	"RecordRotation":    "only doctor reads the record",
	"MarkDrill":         notAboutGroup,
	"SetUser":           notAboutGroup,
	"RemoveUser":        notAboutGroup,
	"AddProxy":          notAboutGroup,
	"RemoveProxy":       notAboutGroup,
	"ReportProxy":       notAboutGroup,
	"Diagnose":          readOnly,
	"ExamineNode":       readOnly,
	"CollectBundle":     readOnly,
	"CompareInstances":  readOnly,
}

func isQuery(method string) bool {
	return slices.ContainsFunc([]string{"Get", "List", "Watch", "Check", "Explain"}, func(prefix string) bool {
		return strings.HasPrefix(method, prefix)
	})
}

func TestSchedulesDrawEveryCommand(t *testing.T) {
	var methods []string
	api := (&sentinelv1.Master{}).ProtoReflect().Descriptor().ParentFile().Package()
	protoregistry.GlobalFiles.RangeFilesByPackage(api, func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			all := file.Services().Get(i).Methods()
			for j := range all.Len() {
				methods = append(methods, string(all.Get(j).Name()))
			}
		}
		return true
	})
	if len(methods) < len(commandEvents) {
		t.Fatalf("found only the methods %v", methods)
	}
	for _, method := range slices.DeleteFunc(methods, isQuery) {
		drawn := slices.ContainsFunc(chances, func(x chance) bool { return x.event == commandEvents[method] })
		if irrelevant := irrelevantCommands[method] != ""; drawn == irrelevant {
			t.Errorf("%s must have either a drawn event in commandEvents or a reason in irrelevantCommands", method)
		}
	}
}
