// Package options is the shape of the tables of options: each kind of under file
// system has one in its own folder. Validation, the help of fs mount and the page of
// options are made from it.
//
// Options are named as their users write them already: GooseFS's name first, then
// those of Alluxio and Hadoop. A name may be a template: {nameservice} in it stands
// for any text.
package options

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/conf"
	"goosefs/ufs"
)

// Option is one row of a table.
type Option struct {
	Name    string   // the name that messages and pages use
	Aliases []string // other names of the same option; the first that is given counts
	Default string   // for people; "" if there is none
	Meaning string   // one sentence
	Secret  bool     // the value is never shown

	// Unused marks an option that users of Hadoop or Alluxio write and that has no
	// meaning here. It is accepted, and the log names it.
	Unused bool

	// Accepts refuses values of an option about security that cannot be followed; nil accepts all.
	Accepts func(value string) error
	// Refused marks an option about security that cannot be followed; Meaning says why. A mount that has it is refused, unless its value
	// is empty or one of Harmless, which ask for what is done anyway.
	Refused  bool
	Harmless []string

	prefixes []string // see Rest
}

// Table is all the options of one kind.
type Table []Option

// Values are the options that were given, by [Option.Name]; those of a template are
// found by the name that was written.
type Values map[string]string

// Read picks the options of this kind from all that were given to a mount, which may
// be other kinds' and the cluster's too. A name that is nearly one of the table's is a
// mistake: EINVAL, with the name that was meant. So is an option about security that
// would have no effect. unused are the given options that change nothing.
func (t Table) Read(given map[string]string) (values Values, unused []string, err error) {
	values, unused = t.pick(given)
	for _, key := range slices.Sorted(maps.Keys(given)) {
		if o, known := t.Find(key); known {
			if err := o.judge(key, given[key]); err != nil {
				return nil, nil, err
			}
			continue
		}
		if near := conf.Nearest(key, t.literal()); near != "" {
			return nil, nil, &ufs.Reason{Errno: syscall.EINVAL, Text: fmt.Sprintf("no option %s; did you mean %s?", key, near)}
		}
		if t.claims(key) {
			if err := judgeUnknown(key, given[key]); err != nil {
				return nil, nil, err
			}
			unused = append(unused, key)
		}
	}
	slices.Sort(unused)
	return values, unused, nil
}

// Pick is Read for options that were judged before: what is not in the table is nobody's mistake.
func (t Table) Pick(given map[string]string) Values {
	values, _ := t.pick(given)
	return values
}

func (t Table) pick(given map[string]string) (values Values, unused []string) {
	values = Values{}
	for _, o := range t {
		for _, name := range slices.Backward(o.names()) {
			for key, value := range given {
				switch {
				case !matches(name, key), o.Refused:
				case o.Unused:
					unused = append(unused, key)
				case strings.Contains(name, "{"):
					values[key] = value
				default:
					values[o.Name] = value
				}
			}
		}
	}
	slices.Sort(unused)
	return values, unused
}

// Find is the row of a name, its own or an alias.
func (t Table) Find(key string) (Option, bool) {
	for _, o := range t {
		if slices.ContainsFunc(o.names(), func(name string) bool { return matches(name, key) }) {
			return o, true
		}
	}
	return Option{}, false
}

// Names are all the names in the table, aliases too, sorted.
func (t Table) Names() (names []string) {
	for _, o := range t {
		names = append(names, o.names()...)
	}
	slices.Sort(names)
	return names
}

// literal are the names without templates, which no mistake can be measured against.
func (t Table) literal() []string {
	return slices.DeleteFunc(t.Names(), func(name string) bool { return strings.Contains(name, "{") })
}

// Or is the value of an option, or fallback where none was given.
func (v Values) Or(name, fallback string) string { return cmp.Or(strings.TrimSpace(v[name]), fallback) }

// Size reads an option as a number of bytes: 134217728, 128m or 128MB.
func (v Values) Size(name string) (int64, error) {
	size, err := conf.ParseSize(v[name])
	if err != nil {
		return 0, &ufs.Reason{Errno: syscall.EINVAL, Text: name + ": " + err.Error()}
	}
	return size, nil
}

// Between is Size within bounds; fallback where none was given.
func (v Values) Between(name string, fallback, least, most int64) (int64, error) {
	if v.Or(name, "") == "" {
		return fallback, nil
	}
	size, err := v.Size(name)
	if err == nil && (size < least || size > most) {
		err = &ufs.Reason{Errno: syscall.EINVAL, Text: fmt.Sprintf("%s=%s: want from %d to %d", name, v[name], least, most)}
	}
	return size, err
}

// Age reads an option as a time span such as 3d or 12h, 0 for never, which is negative then; fallback where none was given.
func (v Values) Age(name string, fallback time.Duration) (time.Duration, error) {
	if v.Or(name, "") == "" {
		return fallback, nil
	}
	age, err := conf.ParseDuration(v.Or(name, ""))
	if err != nil || age < 0 {
		return 0, &ufs.Reason{Errno: syscall.EINVAL, Text: name + "=" + v[name] + ": want a time span such as 3d or 12h, or 0 for never"}
	}
	if age == 0 {
		age = -1
	}
	return age, nil
}

// Bool reads an option as true or false; fallback where none was given.
func (v Values) Bool(name string, fallback bool) (bool, error) {
	switch strings.ToLower(v.Or(name, "")) {
	case "":
		return fallback, nil
	case "true":
		return true, nil
	case "false":
		return false, nil
	}
	return false, &ufs.Reason{Errno: syscall.EINVAL, Text: name + "=" + v[name] + ": neither true nor false"}
}

func (o Option) names() []string {
	if o.prefixes != nil {
		return nil
	}
	return append([]string{o.Name}, o.Aliases...)
}

// matches reports whether a key is a name, or one that a template stands for.
func matches(name, key string) bool {
	open, end := strings.IndexByte(name, '{'), strings.LastIndexByte(name, '}')
	if open < 0 || end < open {
		return name == key
	}
	pattern := placeholder.ReplaceAllString(regexp.QuoteMeta(name), ".+")
	ok, err := regexp.MatchString("^"+pattern+"$", key)
	return err == nil && ok
}

var placeholder = regexp.MustCompile(`\\\{[^}]*\\\}`)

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
