package console

import (
	"fmt"
	"html/template"
	"math"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"goosefs/roles/cmdline"
)

// formats are the functions of templates. None of them returns markup.
func formats() template.FuncMap {
	code := regexp.MustCompile(codePattern)
	return template.FuncMap{
		"size": size, "count": count, "counted": counted, "span": span, "percent": percent, "share": share, "name": cmdline.Shown, "word": shellWord, "pattern": shellPattern,
		"sentence": sentence, "join": strings.Join, "lower": strings.ToLower,
		"ratio":   func(r float64) float64 { return math.Round(r*1000) / 10 },
		"utc":     func(t time.Time) string { return t.UTC().Format("2006-01-02 15:04") },
		"fileURL": func(p string) string { return "/files?path=" + strings.ReplaceAll(url.QueryEscape(p), "%2F", "/") },
		"pieces":  func(text string) []piece { return piecesOf(code, text) },
	}
}

// size has three digits, and the units of the commands, which are powers of 1024.
func size(bytes int64) string {
	n, units := float64(bytes), []string{"B", "KB", "MB", "GB", "TB", "PB", "EB"}
	for ; n >= 999.5; units = units[1:] {
		n /= 1024
	}
	return strconv.FormatFloat(n, 'g', 3, 64) + "\u00a0" + units[0]
}

// count groups the digits of an integer.
func count(n any) string {
	text := fmt.Sprint(n)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// counted is an integer and a noun, whose plural ends in s or, after a y, in ies.
func counted(n any, noun string) string {
	text := count(n)
	if stem, y := strings.CutSuffix(noun, "y"); text != "1" && y {
		noun = stem + "ies"
	} else if text != "1" {
		noun += "s"
	}
	return text + " " + noun
}

// span is a time in its largest unit, rounded down.
func span(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		return fmt.Sprintf("%d\u00a0days", d/(24*time.Hour))
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d\u00a0h", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%d\u00a0min", d/time.Minute)
	}
	return fmt.Sprintf("%d\u00a0s", max(0, d)/time.Second)
}

// share is in percent, from 0 to 100, with two decimals.
func share(part, whole int64) float64 {
	if whole <= 0 {
		return 0
	}
	return math.Floor(min(1, max(0, float64(part)/float64(whole)))*10000+1e-6) / 100
}

// percent is rounded down, so that only all is 100.
func percent(part, whole int64) string {
	if part > 0 && share(part, whole) < 1 {
		return "<1%"
	}
	return fmt.Sprintf("%d%%", int(share(part, whole)))
}

// sentence makes one of an error or a finding. It leaves alone a first word that is a path or an address.
func sentence(v any) string {
	text := strings.TrimSpace(fmt.Sprint(v))
	first, _, _ := strings.Cut(text, " ")
	if first != "" && first != "goosefs" && !strings.ContainsFunc(first, func(r rune) bool { return r < 'a' || r > 'z' }) {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	if !strings.HasSuffix(text, ".") {
		text += "."
	}
	return text
}

// shellWord quotes a name for a command that somebody may paste into a shell.
func shellWord(name string) string {
	plain := func(r rune) bool {
		return r < utf8.RuneSelf && (unicode.IsLetter(r) || unicode.IsDigit(r)) || strings.ContainsRune("/_-.=+@%", r)
	}
	if name != "" && !strings.HasSuffix(name, ".") && !strings.ContainsFunc(name, func(r rune) bool { return !plain(r) }) {
		return name
	}
	if cmdline.Shown(name) == name {
		return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
	}
	var word strings.Builder
	for _, b := range []byte(name) {
		if plain(rune(b)) {
			word.WriteByte(b)
		} else {
			fmt.Fprintf(&word, `\x%02x`, b)
		}
	}
	return "$'" + word.String() + "'"
}

// shellPattern is [shellWord] for the commands that expand a star in a path.
func shellPattern(path string) string { return shellWord(strings.ReplaceAll(path, "*", `\*`)) }

// piece is a part of a remedy.
type piece struct {
	Text string
	Code bool // a command or a property
}

// codePattern finds the commands and properties in the texts of the doctor and of explain. An argument is a flag, a number, a
// placeholder, or a path as [shellWord] writes it.
const codePattern = `\bgoosefs (?:worker|master|console|(?:fsadmin|fs|ns|job|tls) \w+` +
	`(?: (?:-address \S+ -cluster \w+|(?:rejoin|recover|lost|ufs|readWrite|configuration|hosts|masters|security|storage|workers|writes|\d+|[A-Z]{3,})\b|--?[\w-]+|` +
	`\$'[^']*'|(?:'[^']*'|\\')+|/(?:[\w/.=+@%-]*[\w/=+@%-])?))*)` +
	`|\bgoosefs(?:\.\w+){2,}(?:=\w+)?`

func piecesOf(code *regexp.Regexp, text string) (pieces []piece) {
	text, end := cmdline.Shown(text), 0
	for _, at := range code.FindAllStringIndex(text, -1) {
		pieces, end = append(pieces, piece{Text: text[end:at[0]]}, piece{text[at[0]:at[1]], true}), at[1]
	}
	return append(pieces, piece{Text: text[end:]})
}
