package shell

import "context"

func nsDeleteVerb() verb {
	return verb{
		name: "delete", args: "[--discard] <namespace>",
		summary:  "delete a namespace; the files stay in the under file system",
		about:    aboutPending,
		flags:    discardFlag,
		examples: []string{"goosefs ns delete data"},
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			name, c, err := s.namespace()
			if err != nil {
				return err
			}
			if s.flags.Bool("discard") { // not of a mount that is no namespace
				if _, err := c.StatNamespace(ctx, name); err != nil {
					return err
				}
			}
			if err := s.removeMount(ctx, c, "/"+name, func() error { return c.DeleteNamespace(ctx, name) }); err != nil {
				return err
			}
			return s.sayf("Delete the namespace: %s\n", s.name(name))
		},
	}
}
