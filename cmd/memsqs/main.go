// Memsqs is a local endpoint of Amazon SQS. Use it to develop and test programs in any language
// without an AWS account. It keeps queues in memory, or in a file.
//
// Usage:
//
//	memsqs [-addr HOST:PORT] [-queue NAME]... [-config FILE] ...
//
// Run memsqs -h for the manual.
package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"regexp"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/page"
	"github.com/memsqs/memsqs/sqshttp"
)

//go:embed manual.txt
var manual string

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the program at once
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// A config has the values of the flags.
type config struct {
	addr        string
	region      string
	account     string
	queues      []string
	configFile  string
	verifyFile  string
	dataFile    string
	manualClock bool
	control     bool
	relaxed     bool
	maxMemory   int64 // in MiB
	origins     []string
	hosts       []string
	logLevel    slog.Level
	version     bool
}

// flags returns the flags that set c. The manual describes them.
func (c *config) flags() *flag.FlagSet {
	flags := flag.NewFlagSet("memsqs", flag.ContinueOnError)
	flags.SetOutput(io.Discard) // run prints the errors
	flags.StringVar(&c.addr, "addr", "127.0.0.1:9324", "")
	flags.StringVar(&c.region, "region", "us-east-1", "")
	flags.StringVar(&c.account, "account", "000000000000", "")
	for name, list := range map[string]*[]string{"queue": &c.queues, "allow-origin": &c.origins, "allow-host": &c.hosts} {
		flags.Func(name, "", func(value string) error {
			*list = append(*list, value)
			return nil
		})
	}
	flags.StringVar(&c.configFile, "config", "", "")
	flags.StringVar(&c.verifyFile, "verify", "", "")
	flags.StringVar(&c.dataFile, "data", "", "")
	flags.BoolVar(&c.manualClock, "manual-clock", false, "")
	flags.BoolVar(&c.control, "control", false, "")
	flags.BoolVar(&c.relaxed, "relaxed", false, "")
	flags.Int64Var(&c.maxMemory, "max-memory", 1024, "")
	flags.TextVar(&c.logLevel, "log-level", slog.LevelWarn, "")
	flags.BoolVar(&c.version, "version", false, "")
	return flags
}

// check returns an error if a flag has a value that it cannot have.
func (c *config) check() error {
	if _, _, err := net.SplitHostPort(c.addr); err != nil {
		return fmt.Errorf("-addr is %q; it must be a host and a port, as in 127.0.0.1:9324", c.addr)
	}
	if !regexp.MustCompile(`^[a-z0-9-]+$`).MatchString(c.region) {
		return fmt.Errorf("-region is %q; it must be a region, as in us-east-1", c.region)
	}
	if !regexp.MustCompile(`^[0-9]{12}$`).MatchString(c.account) {
		return fmt.Errorf("-account is %q; it must be 12 digits", c.account)
	}
	if c.dataFile != "" && c.manualClock {
		return errors.New("-data and -manual-clock cannot be used together")
	}
	if c.maxMemory < 64 {
		return fmt.Errorf("-max-memory is %d; it must be at least 64 (MiB)", c.maxMemory)
	}
	for _, origin := range c.origins {
		if err := new(http.CrossOriginProtection).AddTrustedOrigin(origin); err != nil {
			return fmt.Errorf("-allow-origin is %q; it must be an origin, as in http://localhost:3000", origin)
		}
	}
	return nil
}

// run runs the program until ctx is done, and returns the exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	c := new(config)
	flags := c.flags()
	err := flags.Parse(args)
	c.control = c.control || c.manualClock
	if errors.Is(err, flag.ErrHelp) {
		io.WriteString(stdout, manual)
		return 0
	}
	if err == nil && c.version {
		fmt.Fprintln(stdout, "memsqs", version())
		return 0
	}
	if err == nil && flags.NArg() > 0 {
		err = fmt.Errorf("unexpected argument %q; to create a queue, use -queue %[1]s", flags.Arg(0))
	}
	if err == nil {
		err = c.check()
	}
	if err != nil {
		fmt.Fprintf(stderr, "memsqs: %v\nRun memsqs -h for the manual.\n", err)
		return 2
	}

	var store *durable.Store
	if c.dataFile != "" {
		if store, err = durable.Open(c.dataFile, durable.Options{KeepInFlight: true}); err != nil {
			fmt.Fprintf(stderr, "memsqs: -data: %v\n", err)
			return 1
		}
		defer store.Close()
	}
	log := slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: c.logLevel}))
	server, queues, err := newServer(c, store, log)
	if err != nil {
		fmt.Fprintf(stderr, "memsqs: %v\n", err)
		return 2
	}
	listener, err := net.Listen("tcp", c.addr)
	if err != nil {
		if errors.Is(err, syscall.EADDRINUSE) {
			err = fmt.Errorf("%s is in use, perhaps by another memsqs; -addr 127.0.0.1:0 uses a free port", c.addr)
		}
		fmt.Fprintf(stderr, "memsqs: %v\n", err)
		return 1
	}
	c.announce(stdout, listener.Addr(), queues)
	handler := http.Handler(server)
	if c.control {
		handler = console{server, c.hosts}
	}
	if err := serve(ctx, listener, handler, server.EndReceives, c.manualClock, log); err != nil {
		fmt.Fprintf(stderr, "memsqs: %v\n", err)
		return 1
	}
	messages := 0
	for _, q := range server.Queues() {
		messages += q.Stats().Messages
	}
	if store == nil {
		fmt.Fprintf(stderr, "memsqs: stopped, and dropped %d messages\n", messages)
		return 0
	}
	if err := store.Close(); err != nil {
		fmt.Fprintf(stderr, "memsqs: -data: %v\n", err)
		return 1
	}
	fmt.Fprintf(stderr, "memsqs: stopped; %d messages are in %s\n", messages, c.dataFile)
	return 0
}

// version returns the versions of the module and of Go with which the program was built.
func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "(unknown)"
	}
	return info.Main.Version + " " + info.GoVersion
}

// newServer returns a server with the queues of the configuration, and their names.
func newServer(c *config, store *durable.Store, log *slog.Logger) (*sqshttp.Server, []string, error) {
	opts := sqshttp.Options{
		Region:  c.region,
		Account: c.account,
		Logger:  log,
		Relaxed: c.relaxed,
		Control: c.control,
		Verify:  make(map[string]string),

		// The heap grows to about 1.5 times its size before the garbage collector runs.
		MaxMemory:      c.maxMemory << 20 * 2 / 3,
		AllowedOrigins: c.origins,
		AllowedHosts:   c.hosts,
	}
	if c.control {
		opts.OnAdd = page.Record
	}
	debug.SetMemoryLimit(c.maxMemory << 20)
	if c.manualClock {
		opts.Clock = memsqs.NewManualClock(time.Now())
	}
	server := sqshttp.NewServer(opts)
	if store != nil {
		if err := server.Restore(store); err != nil {
			return nil, nil, err
		}
	}
	queues, err := createQueues(server, c)
	if err != nil {
		return nil, nil, err
	}
	if c.verifyFile != "" { // after createQueues, which does not sign its requests
		text, err := os.ReadFile(c.verifyFile)
		if err != nil {
			return nil, nil, err
		}
		if json.Unmarshal(text, &opts.Verify) != nil || len(opts.Verify) == 0 {
			return nil, nil, fmt.Errorf(`%s must have access keys, as in {"KEY ID": "SECRET"}`, c.verifyFile)
		}
	}
	return server, queues, nil
}

// announce prints how to use the endpoint.
func (c *config) announce(w io.Writer, addr net.Addr, queues []string) {
	endpoint := "http://" + addr.String()
	if tcp, ok := addr.(*net.TCPAddr); ok && tcp.IP.IsUnspecified() {
		endpoint = fmt.Sprintf("http://localhost:%d", tcp.Port)
	}
	fmt.Fprintf(w, "endpoint  %s\n", endpoint)
	if c.control {
		fmt.Fprintf(w, "page      %s/\n", endpoint)
	}
	for _, name := range queues {
		fmt.Fprintf(w, "queue     %s/%s/%s\n", endpoint, c.account, name)
	}
	if len(queues) == 0 {
		fmt.Fprintln(w, "queue     none; use -queue NAME, or let a program create it")
	}
	unsigned, credentials := "--no-sign-request ", " AWS_ACCESS_KEY_ID=any AWS_SECRET_ACCESS_KEY=any"
	if c.verifyFile != "" {
		unsigned, credentials = "", ""
	}
	fmt.Fprintf(w, "AWS CLI   aws --endpoint-url %s --region %s %ssqs list-queues\n", endpoint, c.region, unsigned)
	fmt.Fprintf(w, "AWS SDKs  export AWS_ENDPOINT_URL_SQS=%s AWS_REGION=%s AWS_DEFAULT_REGION=%[2]s%[3]s\n", endpoint, c.region, credentials) // Python needs the second region
	if c.manualClock {
		fmt.Fprintf(w, "clock     curl -X POST '%s/_memsqs/advance?duration=1h'\n", endpoint)
	}
}

const (
	requestTime  = 50 * time.Second // for a request with its reply; a receive waits up to 20 seconds
	shutdownTime = 3 * time.Second  // for the last requests
)

// serve serves until ctx is done and the last requests have been answered. Some of them wait for messages, until endReceives is
// called.
func serve(ctx context.Context, l net.Listener, handler http.Handler, endReceives func(), manualClock bool, log *slog.Logger) error {
	h := &http.Server{
		Handler:           handler,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
	}
	if !manualClock { // there, a receive can wait forever
		h.ReadTimeout, h.WriteTimeout = requestTime, requestTime
	}
	h.RegisterOnShutdown(endReceives)
	stopped := make(chan struct{})
	defer context.AfterFunc(ctx, func() {
		defer close(stopped)
		ctx, cancel := context.WithTimeout(context.Background(), shutdownTime)
		defer cancel()
		if h.Shutdown(ctx) != nil {
			h.Close() // clients that do not send their request or do not read their reply
		}
	})()
	if err := h.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	<-stopped
	return nil
}
