package shell

import (
	"context"
	"maps"
	"slices"

	"goosefs/internal/client"

	"github.com/urfave/cli/v2"
)

func updateMountVerb() verb {
	return verb{
		name: "updateMount", args: "[--readonly] [--shared] [--option <key=val>] <path>",
		summary: "change the settings of a mount, such as its credentials, while it is used",
		about: "Settings that are not given do not change. --readonly=false and --shared=false turn them off, and key= removes an option. " +
			"What is cached stays. Nothing changes if the under file system cannot be read with the new settings.",
		examples: []string{"goosefs fs updateMount --option fs.cosn.userinfo.secretId=x --option fs.cosn.userinfo.secretKey=y /data"},
		flags: func() []cli.Flag {
			return append([]cli.Flag{
				toggle("readonly", "mount read-only"),
				toggle("shared", "let all users of the cluster access it"),
				&cli.GenericFlag{Name: "option", Usage: "a property of this mount, `key=val`; may be repeated", Value: options{}},
			}, sourceFlags()...)
		},
		min: 1, max: 1,
		run: runUpdateMount,
	}
}

func runUpdateMount(ctx context.Context, s *session) error {
	path, err := cleanPath(s.arg(0))
	if err != nil {
		return err
	}
	if !slices.ContainsFunc([]string{"option", "readonly", "shared", "endpoint-url", "region", "profile", "store-credentials"}, s.flags.IsSet) {
		return usagef("no change is given: use --readonly, --shared or --option")
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	mounts, err := c.Mounts(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(mounts, func(m client.MountPoint) bool { return m.Path == path })
	if i < 0 {
		return &exit{code: exitFailure, text: s.name(path) + " is not a mount point"}
	}
	given, err := s.sourceOptions(ctx, mounts[i].UFS)
	if err != nil {
		return err
	}
	// The masters put secret values back where this has ******.
	o := client.MountOptions{ReadOnly: mounts[i].ReadOnly, Shared: mounts[i].Shared, Options: map[string]string{}}
	maps.Copy(o.Options, mounts[i].Options)
	maps.Copy(o.Options, given)
	maps.DeleteFunc(o.Options, func(_, value string) bool { return value == "" })
	for flag, to := range map[string]*bool{"readonly": &o.ReadOnly, "shared": &o.Shared} {
		if s.flags.IsSet(flag) {
			*to = s.flags.Bool(flag)
		}
	}
	if err := c.UpdateMount(ctx, path, o); err != nil {
		return err
	}
	return s.sayf("Updated mount point options at %s\n", s.name(path))
}
