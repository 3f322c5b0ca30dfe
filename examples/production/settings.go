package main

import (
	"flag"
	"fmt"
	"os"
	"time"
)

// The settings of the service come from its flags and its environment.
type settings struct {
	addr, admin   string // the addresses of the two HTTP servers
	data, backups string // folders
	backupEvery   time.Duration
	password      string // empty if the dashboard is off
}

// readSettings reads the command line and the environment.
func readSettings() (cfg settings, err error) {
	flag.StringVar(&cfg.addr, "addr", "localhost:8080", "the `address` for POST /welcome")
	flag.StringVar(&cfg.admin, "admin", "localhost:8081", "the `address` for probes and metrics, and for the dashboard if DASHBOARD_PASSWORD is set")
	flag.StringVar(&cfg.data, "data", "mailer-data", "the `folder` for the queue file")
	flag.StringVar(&cfg.backups, "backups", "mailer-backups", "the `folder` for the backups")
	flag.DurationVar(&cfg.backupEvery, "backup-every", 24*time.Hour, "the time from one backup to the next")
	flag.Parse()
	cfg.password = os.Getenv("DASHBOARD_PASSWORD") // not a flag, because ps shows those to everyone

	if flag.NArg() > 0 {
		return cfg, fmt.Errorf("%q is not a flag; -h lists the flags", flag.Arg(0))
	}
	if cfg.backupEvery <= 0 {
		return cfg, fmt.Errorf("-backup-every is %v; it must be positive, such as 24h", cfg.backupEvery)
	}
	// An unset variable in a script gives an empty flag, and an empty address means all interfaces.
	flag.Visit(func(f *flag.Flag) {
		if f.Value.String() == "" {
			err = fmt.Errorf("-%s is empty; leave it out to get %q", f.Name, f.DefValue)
		}
	})
	return cfg, err
}
