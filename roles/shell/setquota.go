package shell

import (
	"context"

	"goosefs/internal/client"
	"goosefs/internal/conf"

	"github.com/docker/go-units"
)

func setQuotaVerb() verb {
	return verb{
		name: "setQuota", args: "<path> <size>",
		summary:  "limit how many bytes the files below a directory have together",
		about:    "A file that would exceed the quota is refused. 0 is no limit.",
		examples: []string{"goosefs fs setQuota /home/ann 200GB"},
		min:      2, max: 2,
		run: func(ctx context.Context, s *session) error {
			size, err := conf.ParseSize(s.arg(1))
			if err != nil {
				return usagef("%v", err)
			}
			said := "%s may hold " + units.BytesSize(float64(size)) + "\n"
			if size == 0 {
				said = "%s may hold any number of bytes\n"
			}
			return s.set(ctx, client.SettingsChange{Quota: &size}, said)
		},
	}
}
