package systemd

import (
	"errors"
	"os"

	"github.com/coreos/go-systemd/v22/daemon"
)

// FromEnvironment returns the service manager that started this process, or the zero Supervisor if
// NOTIFY_SOCKET is not set. It removes the watchdog variables from the environment, so call it only
// once.
func FromEnvironment() (Supervisor, error) {
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return Supervisor{}, nil
	}
	interval, err := daemon.SdWatchdogEnabled(true)
	if err != nil {
		return Supervisor{}, err
	}
	return Supervisor{Watchdog: interval, Notify: notify}, nil
}

// notify sends newline-separated sd_notify assignments, such as READY=1, to the service manager. It
// returns an error if the message cannot be sent or NOTIFY_SOCKET is no longer set.
func notify(assignments string) error {
	sent, err := daemon.SdNotify(false, assignments)
	if err == nil && !sent {
		err = errors.New("NOTIFY_SOCKET is no longer set")
	}
	return err
}
