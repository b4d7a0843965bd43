package detector

import "testing"

func TestExpiryIsNotAWrite(t *testing.T) {
	const (
		changes = " rdb_changes_since_last_save:"
		valkey  = "redis_version:7.2.4 valkey_version:9.2.0 db0:keys=9,expires=5"
		aof     = valkey + " aof_enabled:1 aof_base_size:900 aof_current_size:990"
	)
	for name, c := range map[string]struct {
		fields string
		want   bool
	}{
		"expired keys":               {valkey + changes + "5 expired_keys:5", true},
		"expired fields":             {valkey + changes + "7 expired_keys:5 expired_fields:2", true},
		"only deleted on access":     {valkey + changes + "0 expired_keys:5", true},
		"a write":                    {valkey + changes + "6 expired_keys:5", false},
		"deletions may hide a write": {valkey + changes + "4 expired_keys:5", false},
		"a save":                     {valkey + changes + "5 expired_keys:5 rdb_saves:1", false},
		"an earlier release":         {"valkey_version:9.1.0" + changes + "5 expired_keys:5", false},
		"an AOF":                     {aof + changes + "25 expired_keys:5", true},
		"an AOF and a write":         {aof + changes + "26 expired_keys:5", false},
	} {
		o := Observation{Info: parseUnchangedMaster(t, c.fields), FirstReading: FirstReading{Changes: 20}}
		if got := o.Untouched(); got != c.want {
			t.Errorf("%s: Untouched is %t, want %t", name, got, c.want)
		}
	}
}
