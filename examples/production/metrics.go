package main

import (
	"context"
	"math"
	"net/http"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/metric"
	sdk "go.opentelemetry.io/otel/sdk/metric"

	"github.com/memsqs/memsqs/otelmemsqs"
)

// setUpMetrics sets the global meter provider, and returns the handler that serves its metrics to
// Prometheus. Those include your own, and those of any otelmemsqs.Telemetry, so call it only once.
func setUpMetrics(queues queueList) (http.Handler, error) {
	exporter, err := prometheus.New()
	if err != nil {
		return nil, err
	}
	otel.SetMeterProvider(sdk.NewMeterProvider(sdk.WithReader(exporter), sdk.WithView(durationView(queues))))
	var telemetry otelmemsqs.Telemetry
	return promhttp.Handler(), telemetry.Observe(queues.local)
}

// durationView adds buckets up to the longest HandlerTimeout to the histogram of job durations.
// OpenTelemetry's own buckets end at 10 seconds, and no percentile can exceed the last bucket.
func durationView(queues queueList) sdk.View {
	longest := 0.0
	for _, q := range queues {
		longest = max(longest, q.consumer.HandlerTimeout.Seconds())
	}
	buckets := []float64{0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10}
	for last := 10.0; last <= longest; {
		last = math.Ceil(1.5 * last)
		buckets = append(buckets, last)
	}
	return sdk.NewView(
		sdk.Instrument{Name: "messaging.process.duration"},
		sdk.Stream{Aggregation: sdk.AggregationExplicitBucketHistogram{Boundaries: buckets}},
	)
}

// observeBackups adds the gauge mailer_backup_failing, which the alert BackupsFail needs.
func observeBackups(schedule *backupSchedule) error {
	_, err := otel.Meter("mailer").Int64ObservableGauge("mailer.backup.failing",
		metric.WithDescription("1 if the latest attempt to make a backup has failed, otherwise 0."),
		metric.WithInt64Callback(func(_ context.Context, gauge metric.Int64Observer) error {
			var failing int64
			if schedule.failing.Load() {
				failing = 1
			}
			gauge.Observe(failing)
			return nil
		}))
	return err
}
