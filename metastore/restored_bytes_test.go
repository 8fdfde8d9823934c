package metastore

import (
	"fmt"
	"slices"
	"testing"
)

// A restore parks the files whose bytes workers had, closed or not. A recovery parks none: its workers keep their data.
func TestOnlyARestoreParksFilesWithoutBytes(t *testing.T) {
	for name, c := range map[string]struct {
		mark func(*Store) error
		want []string
	}{
		"restore":  {(*Store).MarkRestored, []string{"small ", "large lost", "empty ", "unclosed lost"}},
		"recovery": {func(s *Store) error { return s.MarkRecovered(Gap{}) }, []string{"small ", "large ", "empty "}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newLogScene(t)
			s.run("put small; large large; touch empty; write unclosed-small")
			s.must(PublishFile{Header: s.h, Path: "/unclosed", Persist: true, ID: s.next, Length: 2 * OwnBytes, Withholding: WithheldOpen})
			if err := c.mark(s.Store); err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, r := range s.Records(1) {
				got = append(got, fmt.Sprint(r.Name, " ", r.Park))
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}
