package shell

import "context"

func statelockVerb() verb {
	return verb{
		name: "statelock", summary: "print what holds up all changes of the namespace",
		about:    "Nothing does so for long: backups and checkpoints do not stop changes.",
		examples: []string{"goosefs fsadmin statelock"},
		flags:    onlyJSON,
		run: func(ctx context.Context, s *session) error {
			c, err := s.cluster()
			if err != nil {
				return err
			}
			holders, err := c.StateLockHolders(ctx)
			if err != nil {
				return err
			}
			if s.wantsJSON() {
				return objects(s, holders, func(holder string) map[string]string { return map[string]string{"holder": holder} })
			}
			if len(holders) == 0 {
				return s.printf("There are no threads waiting on or holding the state lock.\n")
			}
			for _, holder := range holders {
				s.printf("%s\n", s.name(holder))
			}
			return nil
		},
	}
}
