package manifest

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// Text that was copied from a web page or a word processor has blanks and quotation marks that look like those of YAML and
// are letters to it. plainLine writes them as YAML does, where they can be nothing else: around values, not within them.

// plainLine is one line as it was meant. ok is false when something other than a comment in it is not UTF-8.
func plainLine(line string) (plain string, ok bool) {
	s := lineScanner{text: line, atValue: true, afterBlank: true}
	for s.text != "" {
		if s.text[0] == '#' && s.afterBlank {
			return s.out.String() + strings.ToValidUTF8(s.text, "?"), true
		}
		if !s.next() {
			return line, false
		}
	}
	return s.out.String(), true
}

type lineScanner struct {
	text       string // what remains
	out        strings.Builder
	atValue    bool // a value, a key or a dash can begin here
	afterBlank bool
	unclosed   [2]bool // no mark of this kind ends a value in the rest of the line
}

// next takes a run of blanks, a quoted text or a character. It is false for what is not UTF-8.
func (s *lineScanner) next() bool {
	if rest := strings.TrimLeftFunc(s.text, isBlank); len(rest) < len(s.text) {
		s.blanks(s.text[:len(s.text)-len(rest)], rest)
		return true
	}
	r, size := utf8.DecodeRuneInString(s.text)
	if r == utf8.RuneError && size == 1 {
		return false
	}
	if s.atValue && s.quoted(r) {
		return true
	}
	following := s.text[size:]
	begin, _ := utf8.DecodeRuneInString(following)
	separated := following == "" || isBlank(begin)
	switch {
	case s.atValue && separated && strings.ContainsRune("-‐‑–—", r):
		s.out.WriteByte('-') // before an item of a list
	default:
		s.out.WriteString(s.text[:size])
		s.atValue = r == ':' && separated || strings.ContainsRune("[{,", r)
	}
	s.text, s.afterBlank = following, false
	return true
}

// blanks writes a run of blanks: plain ones where it separates, else as it is.
func (s *lineScanner) blanks(run, rest string) {
	if s.atValue || endsValue(rest) {
		run = strings.Map(func(r rune) rune {
			switch {
			case r == '\t' || r == '\r':
				return r
			case isInvisible(r):
				return -1
			}
			return ' '
		}, run)
	}
	s.out.WriteString(run)
	s.text, s.afterBlank = rest, true
}

// quoted takes a text in quotation marks of one kind, straight or not, that is a whole value. It is false if there is none.
func (s *lineScanner) quoted(first rune) bool {
	for k, kind := range []struct{ marks, straight, escaped string }{{`"“”„‟″＂`, `"`, `\"`}, {`'‘’‚‛′＇`, `'`, `''`}} {
		if s.unclosed[k] || !strings.ContainsRune(kind.marks, first) {
			continue
		}
		begin := utf8.RuneLen(first)
		for i, r := range s.text[begin:] {
			if !strings.ContainsRune(kind.marks, r) {
				continue
			}
			after := s.text[begin+i+utf8.RuneLen(r):]
			if !endsValue(strings.TrimLeftFunc(after, isBlank)) {
				continue
			}
			inner := s.text[begin : begin+i]
			if !utf8.ValidString(inner) {
				return false
			}
			if string(first) != kind.straight {
				inner = strings.ReplaceAll(inner, kind.straight, kind.escaped)
			}
			s.out.WriteString(kind.straight + inner + kind.straight)
			s.text, s.atValue, s.afterBlank = after, false, false
			return true
		}
		s.unclosed[k] = true
	}
	return false
}

// endsValue says whether a value ends before rest.
func endsValue(rest string) bool { return rest == "" || strings.IndexByte(",]}:#", rest[0]) >= 0 }

func isBlank(r rune) bool { return unicode.IsSpace(r) || isInvisible(r) }

func isInvisible(r rune) bool { return strings.ContainsRune("\u200B\u2060\uFEFF", r) }
