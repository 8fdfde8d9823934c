package cmdline

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
)

// Shown is a name as it may be printed where a person reads it.
func Shown(name string) string {
	if unsafeForTerminal(name) {
		return strconv.QuoteToGraphic(name)
	}
	return name
}

// OneLine escapes what would move a terminal's cursor or change its colours.
func OneLine(text string) string {
	if !unsafeForTerminal(text) {
		return text
	}
	quoted := strconv.QuoteToGraphic(text)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}

// unsafeForTerminal says whether text has something in it that a terminal would obey rather than show.
func unsafeForTerminal(text string) bool {
	if strings.ToValidUTF8(text, "") != text {
		return true
	}
	return strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsGraphic(r) })
}

// ShellWord quotes a word for a shell, if it needs that.
func ShellWord(word string) string {
	if !strings.ContainsAny(word, " \t\n'\"\\$`&|;<>()*?[]{}#~!") {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// HumanSize prints bytes as GooseFS does: in 1024s, staying in a unit up to five of the next.
func HumanSize(bytes int64) string {
	const stay = 5 * 1024
	if bytes <= stay {
		return strconv.FormatInt(bytes, 10) + "B"
	}
	n := float64(bytes)
	for _, unit := range []string{"KB", "MB", "GB", "TB"} {
		if n /= 1024; n <= stay {
			return fmt.Sprintf("%.2f%s", n, unit)
		}
	}
	return fmt.Sprintf("%.2fPB", n/1024)
}

// Commas groups a number's digits by thousands.
func Commas(n int64) string {
	text := strconv.FormatInt(n, 10)
	sign := ""
	if n < 0 {
		sign, text = "-", text[1:]
	}
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return sign + text
}

// Changes words a number of changes and their bytes.
func Changes(changes, bytes int64) string {
	return fmt.Sprintf("%d change(s), %s", changes, HumanSize(bytes))
}
