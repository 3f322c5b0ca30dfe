package main

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChartShowsTheFiguresOfThePage(t *testing.T) {
	page, err := os.ReadFile("../../docs/performance.md")
	require.NoError(t, err)
	bars, err := parse(string(page))
	require.NoError(t, err)
	for section, workloads := range charted {
		for _, workload := range workloads {
			found := slices.ContainsFunc(bars, func(b bar) bool { return b.section == section && b.workload == workload })
			require.True(t, found, "the section %q has no row %q", section, workload)
		}
	}
	chart, err := os.ReadFile("../../docs/performance.svg")
	require.NoError(t, err)
	require.Equal(t, draw(bars), string(chart), "run: go run ./bench/chart")
}
