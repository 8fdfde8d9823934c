package client_test

import (
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
)

// An open that overtook the removal of a closed file would get one that the cluster does not retain.
func TestOpenWaitsForASlowRemoval(t *testing.T) {
	for name, c := range map[string]struct {
		open          bool
		removal, want time.Duration
	}{
		"a large file is copied": {false, 40 * time.Second, 40 * time.Second},
		"the store hangs":        {false, time.Hour, time.Minute},
		"the file is open":       {true, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			const number = 7
			s := new(client.FS).NewSession(1, nil)
			if c.open {
				s.Open(t.Context(), number, nil)
			}
			_, lift := s.Doom(t.Context(), number)
			defer time.AfterFunc(c.removal, lift).Stop()
			began := time.Now()
			if s.Open(t.Context(), number, nil); time.Since(began) != c.want {
				t.Errorf("%s: the open has waited %v, want %v", name, time.Since(began), c.want)
			}
		})
	}
}
