package shell

// colour is an escape sequence of terminals.
type colour string

const (
	green  colour = "\x1b[32m"
	yellow colour = "\x1b[33m"
	red    colour = "\x1b[31m"
)

// coloured is text in a colour where a person reads it.
func (s *session) coloured(c colour, text string) string {
	if !s.toPerson {
		return text
	}
	return string(c) + text + "\x1b[0m"
}
