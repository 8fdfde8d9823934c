// Package conf is the one table of properties and the one reader of them.
//
// A property has a name (goosefs.worker.rpc.port), a type, a default and a
// meaning; [Table] lists them all, and getConf, validation and docs/reference/properties.md
// are made from that list. Nothing else in the project knows a property's name
// and default at once: the packages below the roles take Options structs.
//
// [Load] gathers values from these places, a later one winning over an earlier:
//
//  1. the defaults of the table
//  2. one properties file: Input.ConfDir/goosefs-site.properties when ConfDir is
//     given, else that of --config, else the first that exists of
//     $GOOSEFS_CONFIG_FILE, $GOOSEFS_CONF_DIR/goosefs-site.properties,
//     $GOOSEFS_HOME/conf/…, ~/.goosefs/… and /etc/goosefs/…
//  3. environment variables that stand for one property (GOOSEFS_HOME, …)
//  4. the -D pairs in GOOSEFS_JAVA_OPTS
//  5. the -D pairs in the role's own variable (GOOSEFS_MASTER_JAVA_OPTS, …)
//  6. the flags that are short forms of properties, see [Flags]
//  7. -Dkey=value on the command line
//
// Within one place the last of two equal keys wins, as in a JVM. An empty value
// is no value: the next lower place decides.
//
// A value may contain references. ${goosefs.work.dir}, with a dot, is another
// property; ${HOSTNAME}, without, is an environment variable. An undefined
// variable is empty, so that a value made of nothing else is unset; an undefined
// property and a loop of properties are errors that name it.
//
// Sizes are counted in 1024s, whatever the unit's spelling: 2G = 2GB = 2GiB.
//
// A bad value is an [*Error], which says where the value stands, what it is and
// what to write instead. All bad values are reported at once. An unknown
// goosefs key is only a [Warning], because people paste whole templates.
package conf

import (
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/secrets"
)

// A Conf holds the values of all properties, each with its source. It does not
// change, and may be used by any number of goroutines.
//
// The typed getters take names of the table and panic on any other name, or when
// the table gives the name another type: both are slips of the programmer, and
// values were checked by Load. They return zero for a property without value.
// Lookup takes names from outside.
type Conf struct {
	schema   *schema
	role     Role
	chosen   bool // the user said where the properties file is
	file     string
	searched []string // the folders where a properties file may be
	env      func(string) string
	set      map[string]setting // by full name
	values   map[string]string  // expanded, by full name; complete but for template defaults
	broken   map[string]error   // what could not be expanded; empty once Load has returned
}

// An Entry is one property for listings.
type Entry struct {
	Name   string
	Value  string // as is: print Shown
	Source string
	Secret bool
}

// Shown is the value for people and logs: a secret is masked.
func (e Entry) Shown() string {
	if e.Secret && e.Value != "" {
		return "******"
	}
	return secrets.MaskURI(e.Value)
}

// File is the properties file that was read, or "".
func (c *Conf) File() string { return c.file }

// FileIsChosen reports whether a flag or a variable says where the properties file is.
func (c *Conf) FileIsChosen() bool { return c.chosen }

// Set says whether somebody gave the property a value, rather than the table.
func (c *Conf) Set(name string) bool {
	full, _ := c.fullName(name)
	_, ok := c.set[full]
	return ok && c.text(full) != ""
}

// Source says where the value of a property comes from, as getConf --source
// does: DEFAULT, SITE_PROPERTY (FILE), ENVIRONMENT (VARIABLE),
// SYSTEM_PROPERTY (VARIABLE, flag or command line), DETECTED (ORIGIN).
func (c *Conf) Source(name string) string {
	full, _ := c.fullName(name)
	if w, ok := c.set[full]; ok {
		return w.source
	}
	return "DEFAULT"
}

// FromCommandLine says whether the value of a property was given with -D on the
// command line: for this one command.
func (c *Conf) FromCommandLine(name string) bool {
	full, _ := c.fullName(name)
	return c.set[full].origin == commandLine
}

// IsDetected reports whether the value of a property comes from [Input.Detected].
func (c *Conf) IsDetected(name string) bool { return strings.HasPrefix(c.Source(name), "DETECTED") }

// Lookup returns the entry of any name, in the table or set by somebody.
func (c *Conf) Lookup(name string) (Entry, bool) {
	full, ok := c.fullName(name)
	if !ok {
		return Entry{}, false
	}
	return Entry{full, c.text(full), c.Source(full), c.schema.secret(full)}, true
}

// All lists every property of the table but the templates, and whatever else was
// set, sorted by name.
func (c *Conf) All() []Entry {
	names := map[string]bool{}
	for _, n := range c.schema.names {
		names[n] = true
	}
	for n := range c.set {
		names[n] = true
	}
	var list []Entry
	for _, n := range sortedKeys(names) {
		e, _ := c.Lookup(n)
		list = append(list, e)
	}
	return list
}

// Prefix returns what was set under names that start with prefix, by full name:
// the goosefs.underfs. and fs.cosn. options of a mount, for example. Defaults are
// not in it.
func (c *Conf) Prefix(prefix string) map[string]string {
	m := map[string]string{}
	for n := range c.set {
		if strings.HasPrefix(n, prefix) {
			m[n] = c.text(n)
		}
	}
	return m
}

// Mode returns an Octal.
func (c *Conf) Mode(name string) fs.FileMode {
	return must(parse(c.typed(name, Octal), parseMode))
}

// String returns the text of a property of any type.
func (c *Conf) String(name string) string { return c.text(c.mustFind(name).Name) }

// Bool returns a Bool.
func (c *Conf) Bool(name string) bool { return strings.EqualFold(c.typed(name, Bool), "true") }

// Int returns an Int or a Port.
func (c *Conf) Int(name string) int {
	return must(parse(c.typed(name, Int, Port), strconv.Atoi))
}

// Bytes returns a Size.
func (c *Conf) Bytes(name string) int64 { return must(parse(c.typed(name, Size), ParseSize)) }

// Duration returns a Duration.
func (c *Conf) Duration(name string) time.Duration {
	return must(parse(c.typed(name, Duration), ParseDuration))
}

// Ratio returns a Ratio.
func (c *Conf) Ratio(name string) float64 { return must(parse(c.typed(name, Ratio), ParseRatio)) }

// List returns the items of a List, Paths, Addresses or Hosts.
func (c *Conf) List(name string) []string {
	return c.mustFind(name).Type.split(c.typed(name, List, Paths, Addresses, Hosts))
}

// Sizes returns the items of a Sizes.
func (c *Conf) Sizes(name string) []int64 {
	var sizes []int64
	for _, item := range SplitSizes(c.typed(name, Sizes)) {
		sizes = append(sizes, must(ParseSize(item)))
	}
	return sizes
}

// text returns the expanded value of a full name.
func (c *Conf) text(name string) string {
	if v, ok := c.values[name]; ok {
		return v
	}
	// The default of a template's instance. The cache is left alone, for the
	// sake of other goroutines; all that it may refer to is in the cache.
	copied := *c
	copied.values = make(map[string]string, len(c.values)+4)
	for k, v := range c.values {
		copied.values[k] = v
	}
	return must(copied.expandProperty(name, nil))
}

// typed returns the text of a property that has one of the types.
func (c *Conf) typed(name string, types ...Type) string {
	p := c.mustFind(name)
	for _, t := range types {
		if p.Type == t {
			return c.text(p.Name)
		}
	}
	panic(fmt.Sprintf("conf: %s is a %v in the table, not a %v", name, p.Type, types[0]))
}

func (c *Conf) mustFind(name string) Property {
	p, ok := c.schema.find(name)
	if !ok {
		panic("conf: no property " + name + " in the table")
	}
	return p
}

func (s *schema) secret(name string) bool {
	p, ok := s.find(name)
	return p.Secret || (!ok || p.Template) && looksSecret(name)
}

// looksSecret guesses for names that are not in the table, or only by a template.
func looksSecret(name string) bool {
	name = strings.NewReplacer(".", "", "-", "", "_", "").Replace(strings.ToLower(name))
	for _, word := range []string{"secret", "password", "passwd", "token", "accesskey", "encryptionkey", "credential", "accountkey", "connectionstring", "azuresas"} {
		if strings.Contains(name, word) {
			return true
		}
	}
	return false
}

// parse returns zero for no text.
func parse[T any](text string, f func(string) (T, error)) (zero T, err error) {
	if text == "" {
		return zero, nil
	}
	return f(text)
}

// must is for values that Load has checked.
func must[T any](v T, err error) T {
	if err != nil {
		panic("conf: " + err.Error())
	}
	return v
}

// An Error is a value or a file that cannot be used, and where it stands. It
// unwraps to a syscall.Errno: EINVAL for values, ENOENT for a missing file.
type Error struct {
	Source string // file:line, an environment variable, "command line" or "default"
	Key    string // "" when the trouble is the line itself
	Value  string // masked when the property is secret
	Reason string // what is wrong, and what to write instead

	errno syscall.Errno // 0 is EINVAL
}

func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString(e.Source)
	if e.Key != "" {
		fmt.Fprintf(&b, ": %s", e.Key)
		if e.Value != "" {
			fmt.Fprintf(&b, "=%s", e.Value)
		}
	}
	fmt.Fprintf(&b, ": %s", e.Reason)
	return b.String()
}

// Unwrap returns the kind of the error.
func (e *Error) Unwrap() error {
	if e.errno != 0 {
		return e.errno
	}
	return syscall.EINVAL
}

// A Warning is something a user should hear of, once, at start.
type Warning struct {
	Source string // as in Error; "" when the warning is about several places
	Key    string // "" when the warning is about several keys
	Text   string
}

func (w Warning) String() string {
	var b strings.Builder
	for _, s := range []string{w.Source, w.Key} {
		if s != "" {
			b.WriteString(s + ": ")
		}
	}
	return b.String() + w.Text
}

// invalid is a text that does not follow a grammar. It unwraps to EINVAL.
type invalid string

func (e invalid) Error() string { return string(e) }
func (e invalid) Unwrap() error { return syscall.EINVAL }

func invalidf(format string, args ...any) error { return invalid(fmt.Sprintf(format, args...)) }
