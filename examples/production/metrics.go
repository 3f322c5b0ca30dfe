package main

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/otelmemsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// instrument sets up the metrics that alerts.yml needs, and returns the handler that serves them to
// Prometheus. Send all jobs through the returned sender, or no alert sees the sends that fail.
func instrument(consumer *pubsub.Consumer, jobs, dead *memsqs.Queue) (sender pubsub.Sender, metrics http.Handler, err error) {
	exporter, err := prometheus.New()
	if err != nil {
		return nil, nil, err
	}
	telemetry := otelmemsqs.Telemetry{MeterProvider: metric.NewMeterProvider(metric.WithReader(exporter))}
	queues := func() []memsqs.AnyQueue { return []memsqs.AnyQueue{jobs, dead} }
	if err := telemetry.Observe(queues); err != nil {
		return nil, nil, err
	}
	name := jobs.Config().Name
	telemetry.Instrument(name, consumer)
	return telemetry.Sender(name, jobs), promhttp.Handler(), nil
}
