package shell

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"goosefs/ufs"

	"github.com/urfave/cli/v2"
)

// sourceFlags are those that fs mount and fs updateMount share with goosefs mount.
func sourceFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "endpoint-url", Usage: "the `URL` of the store"},
		&cli.StringFlag{Name: "region", Usage: "the `region` of the bucket"},
		&cli.StringFlag{Name: "profile", Usage: "take keys and settings from this `profile` in ~/.aws: yours with --store-credentials, else that of masters and workers"},
		toggle("store-credentials", "store your S3 keys, from the AWS_* variables or ~/.aws, in the cluster, so that its hosts need none"),
	}
}

// sourceOptions returns the options that the flags give a source. An empty value stands for one that it must not have.
func (s *session) sourceOptions(ctx context.Context, uri string) (map[string]string, error) {
	all := map[string]string{}
	for _, flag := range []string{"endpoint-url", "region", "profile"} {
		if !s.flags.IsSet(flag) {
			continue
		}
		more, _, err := ufs.ExpandShortOptions(uri, strings.TrimSuffix(flag, "-url"), s.flags.String(flag))
		if err != nil {
			return nil, usagef("--%s: %v", flag, err)
		}
		maps.Copy(all, more)
	}
	given, _ := s.flags.Generic("option").(options)
	maps.Copy(all, given)
	if !s.flags.Bool("store-credentials") {
		return all, nil
	}
	if ufs.SchemeOf(uri) != "s3" || s.env.withCredentials == nil {
		return nil, usagef("--store-credentials is for s3:// sources; give the credentials of others by --option")
	}
	all, temporary, err := s.env.withCredentials(ctx, all)
	if err != nil {
		return nil, fmt.Errorf("--store-credentials: %w", err)
	}
	if temporary {
		fmt.Fprintln(s.errOut, "warning: these keys are temporary; before they expire, run goosefs fs updateMount --store-credentials")
	}
	return all, nil
}

// warnOfWorkers names the workers that cannot read the source at a path. Others serve their reads, so the mount stands.
func (s *session) warnOfWorkers(ctx context.Context, c cluster, at string) {
	actual, ok := c.(clientCluster)
	if !ok {
		return
	}
	faults, _ := actual.ProbeSource(ctx, at) // doctor reports a leader that does not answer
	for _, f := range faults {
		fmt.Fprintf(s.errOut, "warning: %s\n    %s\n", oneLine(f.Problem), oneLine(f.Remedy))
	}
}
