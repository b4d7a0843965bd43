package doctor

const (
	overdueCondition = " has succeeded at least three times, and the last success is older than twice the longest " +
		"recent interval."
	dismissAdvice = ". If you no longer make this backup, or have made it less frequent, dismiss it"
)

// backupEntries describes the findings about backups.
var backupEntries = map[string]Entry{
	"state_backup_overdue": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "`sentinelctl backup`" + overdueCondition,
		Why:       "if the cluster state is lost, the changes since the last backup cannot be restored",
		Advice: "check the log of the job that makes the backup, such as sentineld-backup.service, on the host of " +
			"the last backup" + dismissAdvice + " with sentinelctl backup --dismiss",
	},
	"data_backup_overdue": {
		Severity:  Warning,
		Effect:    effectNone,
		Condition: "`sentinelctl data backup` of a master" + overdueCondition,
		Why:       "if the data is deleted or lost, the writes since the last backup cannot be restored",
		Advice: "check the log of the timer or CronJob that makes the backup. After a password rotation, the job " +
			"needs the new Redis password" + dismissAdvice + " with sentinelctl data backup --dismiss {master}",
	},
}
