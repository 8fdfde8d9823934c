package ufs

import "regexp"

// Advice names a request that a store has denied, and the rights that it needs. It travels in the text of the error, since that is all that
// the journal keeps of a parked change.
type Advice struct{ Request, Grant string }

// String has no parenthesis, and no other colon before a space.
func (a Advice) String() string { return a.Request + " was refused: " + a.Grant }

// AppendTo returns the text of an error with the advice.
func (a Advice) AppendTo(text string) string { return text + " (" + a.String() + ")" }

// CutAdvice returns the text of an error without its advice, and that advice. It is empty if there is none.
func CutAdvice(text string) (rest, advice string) {
	at := regexp.MustCompile(` \(([A-Za-z2 ]+ was refused: grant [^()]+)\)`).FindStringSubmatchIndex(text)
	if at == nil {
		return text, ""
	}
	return text[:at[0]] + text[at[1]:], text[at[2]:at[3]]
}
