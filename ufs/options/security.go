package options

import (
	"regexp"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
)

// Rest is the row for all other options that begin with one of prefixes. Other programs know more options than a table can list, and get
// new ones. So the name decides: one about security is refused, and any other counts as unused.
func Rest(prefixes ...string) Option { return Option{Unused: true, prefixes: prefixes} }

// claims says whether a name that is not in the table is meant for this kind.
func (t Table) claims(key string) bool {
	return slices.ContainsFunc(t, func(o Option) bool {
		return slices.ContainsFunc(o.prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	})
}

// Judge refuses an option about security that would have no effect.
func (t Table) Judge(key, value string) error {
	if o, known := t.Find(key); known {
		return o.judge(key, value)
	}
	if t.claims(key) {
		return judgeUnknown(key, value)
	}
	return nil
}

// judge refuses a value that the row cannot follow. The error does not show the value, which may be a secret.
func (o Option) judge(key, value string) error {
	value = strings.TrimSpace(value)
	if o.Accepts != nil {
		if err := o.Accepts(value); err != nil {
			return &ufs.Reason{Errno: syscall.EINVAL, Text: err.Error()}
		}
	}
	if !o.Refused || value == "" || slices.ContainsFunc(o.Harmless, func(h string) bool { return strings.EqualFold(h, value) }) {
		return nil
	}
	remedy := "remove it"
	if len(o.Harmless) > 0 {
		remedy += ", or set it to " + strings.Join(o.Harmless, " or ")
	}
	return &ufs.Reason{Errno: syscall.EINVAL, Text: "option " + key + " is not supported: " + strings.TrimSuffix(o.Meaning, ".") + "; " + remedy}
}

// judgeUnknown refuses an option about security that is in no table, unless it turns off what goosefs does not have.
func judgeUnknown(key, value string) error {
	o := Option{Refused: aboutSecurity(key), Meaning: "it is about security, and would have no effect"}
	if !disables.MatchString(key) {
		o.Harmless = []string{"false"}
	}
	return o.judge(key, value)
}

// aboutSecurity says whether a name has a word about encryption, TLS, roles, signing, credentials or access.
func aboutSecurity(key string) bool {
	return securityWords.MatchString(strings.ToLower(wordStart.ReplaceAllString(key, "$1.$2")))
}

var (
	wordStart     = regexp.MustCompile(`([a-z0-9])([A-Z])`)
	securityWords = regexp.MustCompile(`crypt|credential|secret|passw|kerberos|keytab|secur|role|token|cert|trust|authenticat|authoriz|impersonat|` +
		`(^|[^a-z])(sse|cse|kms|cmek|key|keyfile|keyprovider|ssl|tls|https|fips|sts|oidc|iam|auth|acl|acls|grants?|ranger|accesspoint|header|headers|sign|signers?|signing|signature)([^a-z]|$)`)
	disables = regexp.MustCompile(`(?i)disable|skip|insecure|ignore`) // with these, false asks for something
)
