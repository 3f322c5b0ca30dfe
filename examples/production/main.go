// Production is a service that accepts sign-ups over HTTP, and sends the welcome mails in the
// background. It keeps its jobs in an SQLite file, and has health checks, metrics, backups and a
// dashboard. Start it, and it prints what to try:
//
//	go run ./examples/production
//
// README.md says how to copy it into your own module, and what your platform must add.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/memsqs/memsqs/durable"
)

// A shutdown must fit into the 30 seconds that Kubernetes waits. Besides these two periods, the
// Consumer needs up to six seconds, and the store up to two.
const (
	jobGrace     = 15 * time.Second // for running jobs
	requestGrace = 3 * time.Second  // for running requests
)

// bodyCache limits the memory for the bodies of waiting jobs. It suits a memory limit of 512 MiB.
const bodyCache = 64 << 20

func main() {
	cfg, err := readConfig()
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, cfg); err != nil {
		log.Fatal(err)
	}
}

// run runs the service until ctx is done, or until the store fails. Its deferred calls
// stop the parts in reverse order, so the store closes when nothing uses it any more.
func run(ctx context.Context, cfg config) (err error) {
	// Listen first, so that a start that finds a port taken interrupts no job.
	public, err := net.Listen("tcp", cfg.addr)
	if err != nil {
		return fmt.Errorf("-addr: %w", err)
	}
	defer public.Close()
	admin, err := net.Listen("tcp", cfg.admin)
	if err != nil {
		return fmt.Errorf("-admin: %w", err)
	}
	defer admin.Close()

	if err := os.MkdirAll(cfg.data, 0o700); err != nil {
		return fmt.Errorf("-data: %w", err)
	}
	if err := os.MkdirAll(cfg.backups, 0o700); err != nil {
		return fmt.Errorf("-backups: %w", err)
	}
	store, err := durable.Open(filepath.Join(cfg.data, "queues.db"), durable.Options{BodyCache: bodyCache})
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, store.Close()) }()
	jobs, dead, err := openQueues(store.Queue)
	if err != nil {
		return err
	}
	consumer := newConsumer(jobs)
	sender, metrics, err := instrument(consumer, jobs, dead)
	if err != nil {
		return err
	}

	publicMux := http.NewServeMux()
	publicMux.Handle("POST /welcome", http.MaxBytesHandler(welcome(sender), maxRequest))
	adminMux := http.NewServeMux()
	adminMux.Handle("GET /readyz", ready(consumer))
	adminMux.Handle("GET /livez", live(store))
	adminMux.Handle("GET /metrics", metrics)
	if cfg.password != "" {
		adminMux.Handle("/queues/", dashboard(cfg.password, jobs, dead))
	}

	// The servers outlast the Consumer. The probes must answer during a shutdown, and jobs that
	// arrive in that time wait in the file for the next start.
	publicServer := serve(public, publicMux)
	adminServer := serve(admin, adminMux)
	defer shutDown(publicServer, adminServer)

	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	schedule := backupSchedule{store: store, dir: cfg.backups, every: cfg.backupEvery}
	background.Go(func() { schedule.run(ctx) })

	logHints(cfg, public.Addr(), admin.Addr())
	return consumer.Run(ctx)
}

// logHints tells the reader what to try.
func logHints(cfg config, public, admin net.Addr) {
	log.Printf("send a job:           curl -d to=you@example.com http://%s/welcome", public)
	log.Printf("make a dead letter:   curl -d to=nobody http://%s/welcome", public)
	log.Printf("check the service:    curl http://%s/readyz (or /livez, /metrics)", admin)
	if cfg.password == "" {
		log.Print("the dashboard is off; set the environment variable DASHBOARD_PASSWORD to turn it on")
	} else {
		log.Printf("open the dashboard:   http://%s/queues/ (with any user name)", admin)
	}
}
