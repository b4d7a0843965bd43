package procedure

// Point is a failpoint: a named place between two side effects. A build with the tag "failpoints"
// reads a comma-separated list of points from the environment variable SENTINELD_FAILPOINT, and
// triggers them in order. NAME sends SIGKILL to the process, and NAME:freeze sends SIGSTOP.
type Point string

// The failpoints, in the order of a failover. There is one before and one after each Redis command
// and each commit. Each name begins with the corresponding step in the failover history, in which
// "fence" is the lockout of former leaders.
const (
	BeforeBegin     Point = "begin.before-commit"
	AfterBegin      Point = "begin.after-commit"
	BeforeFence     Point = "fence.before-verify"
	AfterFence      Point = "fence.after-verify"
	BeforePause     Point = "pause.before-command"
	AfterPause      Point = "pause.after-command"
	BeforeStepDown  Point = "step-down.before-command"
	AfterStepDown   Point = "step-down.after-command"
	AfterCheck      Point = "check.after-reading"
	BeforePromote   Point = "promote.before-command"
	AfterPromote    Point = "promote.after-command"
	BeforeSwitch    Point = "switch.before-commit"
	AfterSwitch     Point = "switch.after-commit"
	BeforeRollback  Point = "rollback.before-commit"
	AfterRollback   Point = "rollback.after-commit"
	BeforeMove      Point = "move.before-command"
	AfterMove       Point = "move.after-command"
	BeforeSave      Point = "save.before-command"
	AfterSave       Point = "save.after-command"
	BeforeRepoint   Point = "repoint.before-command"
	AfterRepoint    Point = "repoint.after-command"
	BeforeDemote    Point = "demote.before-command"
	AfterDemote     Point = "demote.after-command"
	BeforeRecord    Point = "record.before-commit"
	AfterRecord     Point = "record.after-commit"
	BeforeEnd       Point = "end.before-commit"
	AfterEnd        Point = "end.after-commit"
	BeforeAdopt     Point = "adopt.before-commit"
	AfterAdopt      Point = "adopt.after-commit"
	BeforeReappoint Point = "reappoint.before-command"
	AfterReappoint  Point = "reappoint.after-command"
)

// Points returns all failpoints.
func Points() []Point {
	return []Point{
		BeforeBegin, AfterBegin, BeforeFence, AfterFence, BeforePause, AfterPause, BeforeStepDown, AfterStepDown,
		AfterCheck, BeforePromote, AfterPromote, BeforeSwitch, AfterSwitch,
		BeforeRollback, AfterRollback, BeforeMove, AfterMove, BeforeSave, AfterSave, BeforeRepoint, AfterRepoint,
		BeforeDemote, AfterDemote, BeforeRecord, AfterRecord, BeforeEnd, AfterEnd,
		BeforeAdopt, AfterAdopt, BeforeReappoint, AfterReappoint,
	}
}
