package text

import (
	"errors"
	"regexp"
	"strconv"
	"time"
)

var leadingDays = regexp.MustCompile(`^([-+]?)([0-9.]+)d(.*)$`)

// ParseDuration is like [time.ParseDuration], but the first unit may be d, for 24 hours.
func ParseDuration(s string) (time.Duration, error) {
	if found := leadingDays.FindStringSubmatch(s); found != nil {
		if days, err := strconv.ParseFloat(found[2], 64); err == nil {
			s = found[1] + strconv.FormatFloat(24*days, 'f', -1, 64) + "h" + found[3]
		}
	}
	d, err := time.ParseDuration(s)
	if err != nil {
		return 0, errors.New("expected a duration with the units d, h, m, s or ms, such as 7d or 1h30m")
	}
	return d, nil
}
