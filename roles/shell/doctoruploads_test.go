package shell

import (
	"context"
	"strings"
	"testing"
	"time"

	"goosefs/internal/client"
)

func (f *fakeCluster) Uploads(context.Context) ([]client.Upload, error) { return nil, nil }

func TestDiagnoseUploads(t *testing.T) {
	for name, c := range map[string]struct {
		bytes      int64
		idle       time.Duration
		said, hint bool
	}{
		"busy": {90, time.Second, false, false}, "small": {10, time.Minute, false, false}, "empty": {0, 2 * time.Hour, false, false},
		"small and old": {10, 2 * time.Hour, true, true}, "large": {30, time.Minute, true, true}, "most of the cache": {90, time.Minute, true, false},
	} {
		problem, hint := diagnoseUploads([]client.Upload{{Path: "/lake/dump", Owner: "bob", Bytes: c.bytes, Idle: c.idle}}, 100)
		if strings.Contains(problem, "/lake/dump, by bob") != c.said || hint != c.hint {
			t.Errorf("%s: %q, hint: %v", name, problem, hint)
		}
	}
}
