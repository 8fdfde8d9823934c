package shell

import (
	"context"
	"errors"

	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
)

func validateConfVerb() verb {
	return verb{
		name: "validateConf", summary: "check the configuration of this host",
		about: "It is read as a master, a worker, a proxy, a mount and a command would read it. Unknown properties and likely mistakes in tiers are warnings, " +
			"values that cannot be are errors. So is a security setting that is empty or mistyped.",
		examples: []string{"goosefs validateConf"},
		flags:    onlyJSON,
		run: func(_ context.Context, s *session) error {
			if !s.wantsJSON() {
				s.printf("Validating configuration.\n")
			}
			said := make(map[string]bool)
			once := func(level, text string) {
				switch {
				case said[text]:
				case s.wantsJSON():
					s.json(map[string]string{"level": level, "problem": text})
				default:
					s.printf("%s %s\n", level, oneLine(text))
				}
				said[text] = true
			}
			failed := false
			for _, role := range []conf.Role{conf.RoleUser, conf.RoleMaster, conf.RoleWorker, conf.RoleProxy, conf.RoleFuse} {
				c, warnings, err := s.env.load(role)
				for _, w := range warnings {
					once("WARNING", w.String())
				}
				if err == nil && role == conf.RoleWorker {
					for _, f := range hostcheck.OversizedQuotas(c) {
						once("WARNING", f.Problem+". "+f.Remedy)
					}
				}
				for _, e := range split(err) {
					failed = true
					once("ERROR", e.Error())
				}
			}
			if failed {
				return &exit{code: exitFailure, text: "Configuration is invalid."}
			}
			if s.wantsJSON() {
				return nil
			}
			return s.printf("Configuration is valid.\n")
		},
	}
}

// split takes joined errors apart.
func split(err error) []error {
	var joined interface{ Unwrap() []error }
	switch {
	case err == nil:
		return nil
	case errors.As(err, &joined):
		var all []error
		for _, e := range joined.Unwrap() {
			all = append(all, split(e)...)
		}
		return all
	}
	return []error{err}
}
