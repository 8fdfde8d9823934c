package options

import (
	"fmt"
	"strings"
)

// Markdown is the table for a page: the options that are read, and below them those that are not.
func (t Table) Markdown() string {
	var used, unused, refused, rest strings.Builder
	for _, o := range t {
		name := "`" + strings.Join(o.names(), "`<br>`") + "`"
		switch {
		case o.prefixes != nil:
			fmt.Fprintf(&rest, "\nAny other option that begins with `%s` is refused if it concerns security. Otherwise it is ignored and logged.\n", strings.Join(o.prefixes, "`, `"))
			continue
		case o.Refused:
			fmt.Fprintf(&refused, "| %s | %s | %s |\n", name, strings.Join(o.Harmless, ", "), o.Meaning)
			continue
		case o.Unused:
			fmt.Fprintf(&unused, "| %s | %s |\n", name, o.Meaning)
			continue
		}
		meaning := strings.TrimSuffix(o.Meaning, ".") + "."
		if o.Secret {
			meaning += " Its value is never shown."
		}
		fmt.Fprintf(&used, "| %s | %s | %s |\n", name, o.Default, meaning)
	}
	text := "| option | default | meaning |\n|---|---|---|\n" + used.String()
	if unused.Len() > 0 {
		text += "\nAccepted without effect:\n\n| option | why |\n|---|---|\n" + unused.String()
	}
	if refused.Len() > 0 {
		text += "\nRefused:\n\n| option | unless it is | why |\n|---|---|---|\n" + refused.String()
	}
	return text + rest.String()
}
