package shell

import (
	"encoding/json"

	"github.com/urfave/cli/v2"
)

// jsonFlag is of commands that report something.
func jsonFlag() cli.Flag { return toggle("json", "print JSON, one object a line") }

func (s *session) wantsJSON() bool { return s.flags == nil || s.flags.Bool("json") }

// json prints one object, on a line of its own.
func (s *session) json(v any) error {
	e := json.NewEncoder(s.out)
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

func onlyJSON() []cli.Flag { return []cli.Flag{jsonFlag()} }
