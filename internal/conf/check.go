package conf

import (
	"cmp"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// checkValues checks each value that somebody set against its type, and the names of security settings.
func (c *Conf) checkValues() error {
	var errs []error
	for _, name := range inOrder(c.set) {
		w := c.set[name]
		if err := c.schema.checkName(name); err != nil {
			errs = append(errs, &Error{Source: w.origin, Key: w.key, Reason: err.Error()})
		}
		p, ok := c.schema.find(name)
		if !ok || p.Ignored != "" {
			continue
		}
		err := p.checkValue(c.text(name))
		if p.needsValue() {
			err = cmp.Or(c.checkVariables(w.raw), err)
		}
		if err != nil {
			errs = append(errs, c.bad(name, err.Error()))
		}
	}
	return dedupe(errs)
}

// bad makes the error for the value that a property has.
func (c *Conf) bad(name, reason string) error {
	_, origin := c.raw(name)
	e, _ := c.Lookup(name)
	if e.Secret {
		reason = "not a valid value"
	}
	return &Error{Source: origin, Key: name, Value: e.Shown(), Reason: reason}
}

// badOrder is the error for a value that has to be below another and is not. It
// blames the one that somebody set.
func (c *Conf) badOrder(low, high string) error {
	if _, ok := c.set[low]; !ok && c.set[high].origin == "--high" {
		return &Error{Source: "--high", Reason: fmt.Sprintf("%s is below the low watermark, %s; give a lower --low, too", c.text(high), c.text(low))}
	}
	if _, ok := c.set[low]; !ok {
		return c.bad(high, fmt.Sprintf("has to be above %s (%s)", low, c.text(low)))
	}
	return c.bad(low, fmt.Sprintf("has to be below %s (%s)", high, c.text(high)))
}

// checkValue is check for a value that may be empty.
func (p Property) checkValue(value string) error {
	if err := p.checkSecurity(value); err != nil || value == "" {
		return err
	}
	return p.check(value)
}

// check says what is wrong with a value for this property, and what would be right.
func (p Property) check(value string) error {
	switch p.Type {
	case Bool:
		if !strings.EqualFold(value, "true") && !strings.EqualFold(value, "false") {
			return invalidf("write true or false")
		}
	case Int:
		n, err := strconv.Atoi(value)
		if err != nil {
			return invalidf("not a whole number; write e.g. %s", cmp.Or(p.Default, "10"))
		}
		return p.checkSign(int64(n))
	case Port:
		return checkPort(value)
	case Size:
		n, err := ParseSize(value)
		if err != nil {
			return err
		}
		return p.checkSign(n)
	case Duration:
		d, err := ParseDuration(value)
		if err != nil {
			return err
		}
		return p.checkSign(int64(d))
	case Octal:
		_, err := parseMode(value)
		return err
	case Ratio:
		_, err := ParseRatio(value)
		return err
	case Enum:
		if !slices.ContainsFunc(p.Values, func(v string) bool { return strings.EqualFold(v, value) }) {
			return invalidf("write one of %s", strings.Join(p.Values, ", "))
		}
	case Sizes, Addresses, Hosts:
		for _, item := range p.Type.split(value) {
			if err := p.checkItem(item); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p Property) checkSign(n int64) error {
	switch {
	case n < 0 && p.Sign != AnySign:
		return invalidf("may not be negative; write e.g. %s", cmp.Or(p.Default, "10"))
	case n == 0 && p.Sign == Positive:
		return invalidf("has to be above 0; write e.g. %s", cmp.Or(p.Default, "10"))
	}
	return nil
}

// parseMode reads permission bits in octal.
func parseMode(text string) (fs.FileMode, error) {
	n, err := strconv.ParseUint(text, 8, 32)
	if err != nil || n > 0o777 {
		return 0, invalidf("invalid mode %q; write three octal digits, e.g. 022", text)
	}
	return fs.FileMode(n), nil
}

func checkPort(value string) error {
	if n, err := strconv.Atoi(value); err != nil || n < 0 || n > 65535 {
		return invalidf("%q is not a port; write a number from 0 to 65535, e.g. 9200", value)
	}
	return nil
}

func (p Property) checkItem(item string) error {
	switch p.Type {
	case Sizes:
		_, err := ParseSize(item)
		return err
	case Addresses:
		host, port, err := net.SplitHostPort(item)
		if err != nil || host == "" {
			example := "m1:9200"
			if p.Name == journalAddresses {
				example = "m1:9202"
			}
			return invalidf("%q is not host:port; write e.g. %s", item, example)
		}
		return checkPort(port)
	case Hosts:
		name, address, ok := strings.Cut(item, "=")
		if !ok || name == "" || net.ParseIP(address) == nil {
			return invalidf("%q is not name=address; write e.g. m1=10.0.0.1", item)
		}
	}
	return nil
}

// checkTogether checks properties that have to fit each other. It runs on
// values that are each valid, else it stays silent.
func (c *Conf) checkTogether() error {
	if c.checkValues() != nil {
		return nil
	}
	var errs []error
	const heartbeat, election = "goosefs.master.embedded.journal.heartbeat.interval", "goosefs.master.embedded.journal.election.timeout"
	if c.Duration(heartbeat) >= c.Duration(election) {
		errs = append(errs, c.badOrder(heartbeat, election))
	}
	if c.Set(tokenFileProperty) && strings.EqualFold(c.String(tlsModeProperty), "OFF") {
		errs = append(errs, c.bad(tlsModeProperty, "a token means TLS; remove this setting, or leave out the token"))
	}
	for _, name := range sortedKeys(c.set) {
		if p, ok := c.schema.find(name); ok && p.Ignored == "" && p.Type == Hosts {
			errs = append(errs, c.checkHosts(name))
		}
	}
	_, err := c.Tiers()
	return dedupe(append(errs, err, c.checkMasterPorts()))
}

// checkHosts refuses one name with two addresses.
func (c *Conf) checkHosts(name string) error {
	seen := map[string]string{}
	for _, item := range c.List(name) {
		host, address, _ := strings.Cut(item, "=")
		if before, ok := seen[host]; ok && before != address {
			return c.bad(name, fmt.Sprintf("%s has two addresses, %s and %s; keep one", host, before, address))
		}
		seen[host] = address
	}
	return nil
}

// Check judges one property outside of any Conf, for readers of other files that
// hold properties: err is what Load would refuse, hint is what Load would warn of.
// A value with references is not judged, since they can be resolved by Load only.
func Check(name, value string) (hint string, err error) {
	s := newSchema(Table())
	if err := s.checkName(name); err != nil {
		return "", err
	}
	p, known := s.find(name)
	if _, refers := cutReference(value); known && p.Ignored == "" && !refers {
		err = p.checkValue(value)
	}
	return s.slip(name, p, known), err
}

// IsSecret says whether the value of a property, or of a mount option of this
// name, must not be shown. Names that nobody knows are judged by their words:
// rather one too many.
func IsSecret(name string) bool {
	return newSchema(Table()).secret(name)
}

// A slip in another property leaves its default, with a warning. A slip in one that [Property.Protects] could leave a cluster more open than
// its operator believes, so it is an error: an empty value, a variable that is not set, or a name that was meant for such a property.

const (
	networksProperty = "goosefs.security.unverified.networks"
	mappingProperty  = "goosefs.security.group.mapping.class"
)

// protecting marks rows as security settings.
func protecting(rows []Property) []Property {
	for i := range rows {
		rows[i].Protects = true
	}
	return rows
}

// needsValue says whether a property may not be empty. An empty list of networks admits nobody.
func (p Property) needsValue() bool { return p.Protects && p.Name != networksProperty }

// checkSecurity says what is wrong with the value of a security setting, beyond its type.
func (p Property) checkSecurity(value string) error {
	switch {
	case p.needsValue() && strings.Trim(value, ", \t\"'") == "":
		return invalidf("a security setting may not be empty; give it a value, or remove it")
	case p.Name == networksProperty:
		return checkNetworks(SplitList(value))
	case p.Name == mappingProperty && !slices.Contains([]string{p.Default, "IdentityUserGroupsMapping"}, value[strings.LastIndex(value, ".")+1:]):
		return invalidf("write %s or IdentityUserGroupsMapping", p.Default)
	}
	return nil
}

func checkNetworks(networks []string) error {
	for _, text := range networks {
		_, notNetwork := netip.ParsePrefix(text)
		if _, notAddress := netip.ParseAddr(text); notNetwork != nil && notAddress != nil {
			return invalidf("%q is not a network or an address; write e.g. 10.1.0.0/16", text)
		}
	}
	return nil
}

// checkVariables refuses a text that refers to a variable without a value.
func (c *Conf) checkVariables(text string) error {
	for r, ok := cutReference(text); ok; r, ok = cutReference(r.after) {
		env := environment{get: c.env}
		if value, _ := env.expand("${"+r.name+"}", nil); strings.TrimSpace(value) == "" {
			return invalidf("the variable %s is empty or not set, and a security setting needs its value", r.name)
		}
	}
	return nil
}

// concernsSecurity says whether a name is that of a security setting, or was meant to be.
func (s *schema) concernsSecurity(name string) bool {
	p, _ := s.find(name)
	return p.Protects || s.checkName(name) != nil
}

// checkName refuses a name that asks for protection, and would have no effect.
func (s *schema) checkName(name string) error {
	p, known := s.find(name)
	if known && (p.filler == "" || p.Protects) {
		return nil
	}
	if meant := s.meantSetting(name); meant != "" {
		return invalidf("no such property; did you mean %s?", meant)
	}
	words, passedOn := wordsOf(name), known && p.Ignored == ""
	if !passedOn && len(words) > 0 && isFamily(words[0]) && slices.ContainsFunc(words, isSecurityWord) {
		return invalidf("no such security setting, so it would protect nothing; correct its name, or remove it (docs/reference/properties.md has all)")
	}
	return nil
}

// meantSetting is the security setting that an unknown name nearly is, also with another beginning; "" if there is none.
func (s *schema) meantSetting(name string) string {
	own := stem(name)
	for _, full := range slices.Backward(s.names) { // so tls.folder is the cluster's, not the proxy's
		if s.byName[full].Protects && editDistance(own, stem(full), 2) < 2 {
			return full
		}
	}
	if near := s.nearest(gooseName(name)); s.byName[near].Protects {
		return near
	}
	return ""
}

// stem is a name without separators, and without the first words, which only say whose property it is.
func stem(name string) string {
	words := wordsOf(name)
	for len(words) > 0 && (isFamily(words[0]) || slices.Contains(strings.Fields("master worker user client fuse proxy security authorization"), words[0])) {
		words = words[1:]
	}
	return strings.Join(words, "")
}

func wordsOf(name string) []string {
	return strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
}

func isFamily(word string) bool {
	return editDistance(word, "goosefs", 3) < 3 || editDistance(word, "alluxio", 3) < 3
}

func isSecurityWord(word string) bool {
	return editDistance(word, "security", 3) < 3 || slices.Contains(strings.Fields("authentication authorization impersonation kerberos ranger tls ssl"), word)
}
