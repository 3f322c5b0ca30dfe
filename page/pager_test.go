package page

import (
	"net/url"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// With bodies of any size, the pages have each row once, and Previous undoes Next.
func TestPagesOfLargeBodies(t *testing.T) {
	sizes := slices.Concat(slices.Repeat([]int{10}, 150), slices.Repeat([]int{bytesPerPage, 300_000, 1, 500_000}, 5))
	var shown []int
	for address, previous := "?from=0", ""; address != ""; {
		query, err := url.ParseQuery(address[1:])
		require.NoError(t, err)
		p, bytes := newPager(query), 0
		for _, size := range sizes {
			if p.add(size) {
				shown, bytes = append(shown, size), bytes+size
			}
		}
		require.LessOrEqual(t, bytes, bytesPerPage)
		require.Equal(t, previous, p.Previous())
		address, previous = p.Next(), address
	}
	require.Equal(t, sizes, shown)
}
