package conf

import (
	"errors"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// A Flag is a short form of properties. [Input.Args] takes it as --name=value. It overrides files and variables, and -D overrides it.
type Flag struct {
	Name     string
	Argument string // the placeholder of its value
	Usage    string
	Env      string // the variable that stands for it, if any

	sets   string // the properties, for docs/reference/properties.md
	expand func(flagUse) ([]Pair, error)
}

// Flags returns the table of flags.
func Flags() []Flag {
	return []Flag{
		{Name: "masters", Argument: "HOSTS", Env: "GOOSEFS_MASTERS", expand: expandMasters,
			Usage: "all masters, as HOST[:PORT] separated by commas; PORT is the one for clients",
			sets:  code(rpcAddresses) + ", " + code(journalAddresses)},
		{Name: "dir", Argument: "DIR", expand: expandDir,
			Usage: "the folder for the journal and other state (default: /var/lib/goosefs)",
			sets:  "`goosefs.work.dir`"},
		{Name: "tier", Argument: "MEDIUM:DIR:QUOTA", expand: expandTiers,
			Usage: "a cache folder on MEM, SSD or HDD; repeat it for more (default: MEM:/dev/shm/goosefs:1G)",
			sets:  code(tierLevels) + ", and each tier's `alias`, `dirs.path`, `dirs.mediumtype` and `dirs.quota`"},
		{Name: "high", Argument: "RATIO", expand: expandWatermark("high"),
			Usage: "the high watermark: eviction starts above this share of a quota (default: 0.95)",
			sets:  "each tier's `watermark.high.ratio`"},
		{Name: "low", Argument: "RATIO", expand: expandWatermark("low"),
			Usage: "the low watermark: eviction stops at this share of a quota (default: 0.7)",
			sets:  "each tier's `watermark.low.ratio`"},
		{Name: "hostname", Argument: "NAME", expand: expandHostname,
			Usage: "the name or address by which other hosts reach this one (default: detected)",
			sets:  "`goosefs.master.hostname`, `goosefs.worker.hostname` or `goosefs.user.hostname`, by role"},
		{Name: "token-file", Argument: "FILE", expand: expandTokenFile,
			Usage: "require mutual TLS, and get this host's certificate with the token in this file; see goosefs token",
			sets:  code(tokenFileProperty)},
		{Name: "unverified-networks", Argument: "NETWORKS", expand: expandNetworks,
			Usage: "with TLS, also admit clients without it, such as GooseFS's own, from these networks: 10.1.0.0/16,…",
			sets:  code(networksProperty)},
		{Name: "config", Argument: "FILE", expand: func(flagUse) ([]Pair, error) { return nil, nil }, // see candidates
			Usage: "read properties from this file instead of " + SiteFile,
			sets:  "those in the file"},
	}
}

// flagUse is a flag as it was given, with what its meaning depends on.
type flagUse struct {
	values []string // at least one
	role   Role
	home   string
	levels int // the number of tiers that other settings mention
}

func (u flagUse) last() string { return u.values[len(u.values)-1] }

// flagValues returns the values of all --name=value among args.
func flagValues(args []string, name string) (values []string) {
	for _, arg := range args {
		if value, ok := strings.CutPrefix(arg, "--"+name+"="); ok {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}

// flagSettings expands the flags, and the variables of those that were not given. others are the settings from all other places.
func flagSettings(in Input, others []setting) (fromEnv, fromArgs []setting, err error) {
	for _, f := range Flags() {
		use := flagUse{values: flagValues(in.Args, f.Name), role: in.Role, home: in.Env("HOME"), levels: levelsMentioned(slices.Concat(others, fromArgs))}
		list, origin, source := &fromArgs, "--"+f.Name, "SYSTEM_PROPERTY"
		if len(use.values) == 0 {
			if f.Env == "" || strings.TrimSpace(in.Env(f.Env)) == "" {
				continue
			}
			use.values, list, origin, source = []string{in.Env(f.Env)}, &fromEnv, f.Env, "ENVIRONMENT"
		}
		pairs, bad := f.expand(use)
		if slices.Contains(use.values, "") {
			bad = invalidf("the value is empty; write --%s %s", f.Name, f.Argument)
		}
		if bad != nil {
			err = errors.Join(err, &Error{Source: origin, Reason: bad.Error()})
		}
		for _, p := range pairs {
			*list = append(*list, setting{key: p.Key, raw: p.Value, origin: origin, source: source + " (" + origin + ")"})
		}
	}
	return fromEnv, fromArgs, err
}

func expandMasters(u flagUse) ([]Pair, error) {
	var rpc, journal []string
	for _, item := range SplitWords(strings.Join(u.values, ",")) {
		host, port, err := net.SplitHostPort(item)
		if err != nil {
			host, port = strings.Trim(item, "[]"), "${goosefs.master.rpc.port}"
		}
		if !isHost(host) || err == nil && checkPort(port) != nil {
			return nil, invalidf("%q is not HOST or HOST:PORT; write e.g. m1,m2,m3", item)
		}
		peer := net.JoinHostPort(host, "${goosefs.master.embedded.journal.port}")
		if u.role == RoleMaster && slices.ContainsFunc(journal, func(other string) bool { return strings.EqualFold(other, peer) }) {
			return nil, invalidf("%s is listed twice; each master needs a name or an address of its own", host)
		}
		rpc, journal = append(rpc, net.JoinHostPort(host, port)), append(journal, peer)
	}
	if len(rpc) == 0 {
		return nil, invalidf("no master is named; write e.g. m1,m2,m3")
	}
	return []Pair{{Key: rpcAddresses, Value: strings.Join(rpc, ",")}, {Key: journalAddresses, Value: strings.Join(journal, ",")}}, nil
}

// isHost reports whether text can be the name or address of one host.
func isHost(text string) bool {
	if ip, err := netip.ParseAddr(text); err == nil {
		return !ip.IsUnspecified()
	}
	return text != "" && !strings.ContainsAny(text, ":/=@,\"' ")
}

func expandHostname(u flagUse) ([]Pair, error) {
	if !isHost(u.last()) {
		return nil, invalidf("%q is not the name or address of one host; write e.g. m1, without a port", u.last())
	}
	owner := RoleUser
	if u.role == RoleMaster || u.role == RoleWorker {
		owner = u.role
	}
	return []Pair{{Key: "goosefs." + string(owner) + ".hostname", Value: u.last()}}, nil
}

func expandDir(u flagUse) ([]Pair, error) {
	dir, err := u.absolute(u.last())
	return []Pair{{Key: "goosefs.work.dir", Value: dir}}, err
}

func expandTokenFile(u flagUse) ([]Pair, error) {
	file, err := u.absolute(u.last())
	return []Pair{{Key: tokenFileProperty, Value: file}}, err
}

func expandNetworks(u flagUse) ([]Pair, error) {
	networks := SplitWords(strings.Join(u.values, ","))
	if err := checkNetworks(networks); err != nil {
		return nil, err
	}
	return []Pair{{Key: networksProperty, Value: strings.Join(networks, ",")}}, nil
}

// absolute resolves a relative path, and a ~, which shells leave alone in the middle of a word.
func (u flagUse) absolute(path string) (string, error) {
	if rest, ok := strings.CutPrefix(path+"/", "~/"); ok && u.home != "" {
		path = filepath.Join(u.home, rest)
	}
	return filepath.Abs(path)
}

// expandTiers makes one tier of all folders of a medium, and puts the fastest medium first.
func expandTiers(u flagUse) ([]Pair, error) {
	paths, quotas := map[string][]string{}, map[string][]string{}
	for _, text := range u.values {
		dirs, err := u.parseTier(text)
		if err != nil {
			return nil, invalidf("%s: %v", text, err)
		}
		for _, d := range dirs {
			paths[d.Medium], quotas[d.Medium] = append(paths[d.Medium], d.Path), append(quotas[d.Medium], FormatSize(d.Quota))
		}
	}
	pairs := []Pair{{Key: tierLevels, Value: strconv.Itoa(len(paths))}}
	for level, medium := range slices.DeleteFunc(allMedia(), func(m string) bool { return paths[m] == nil }) {
		prefix := tierPrefix(level)
		pairs = append(pairs, Pair{Key: prefix + ".alias", Value: medium}, Pair{Key: prefix + ".dirs.mediumtype", Value: medium},
			Pair{Key: prefix + ".dirs.path", Value: strings.Join(paths[medium], ",")},
			Pair{Key: prefix + ".dirs.quota", Value: strings.Join(quotas[medium], ",")})
	}
	return pairs, nil
}

// parseTier reads MEDIUM:DIR:QUOTA. DIR and QUOTA may be lists, as in the properties.
func (u flagUse) parseTier(text string) (dirs []TierDir, err error) {
	const form = invalid("write MEDIUM:DIR:QUOTA, e.g. HDD:/mnt/disk1:2G, and repeat the flag for more folders")
	parts := strings.Split(strings.ReplaceAll(text, "：", ":"), ":")
	if len(parts) != 3 {
		return nil, form
	}
	medium, paths, quotas := strings.ToUpper(strings.TrimSpace(parts[0])), SplitPaths(parts[1]), SplitSizes(parts[2])
	if !slices.Contains(allMedia(), medium) {
		return nil, invalidf("%q is not a medium; start with MEM, SSD or HDD, as in HDD:/mnt/disk1:2G", parts[0])
	}
	if len(quotas) == 0 || len(quotas) > len(paths) {
		return nil, form
	}
	for i, path := range paths {
		d, quota := TierDir{Medium: medium}, quotas[min(i, len(quotas)-1)]
		if d.Quota, err = ParseSize(quota); err != nil {
			return nil, err
		}
		if lacksUnit(quota) {
			return nil, invalidf("the quota has no unit; write e.g. %sG", quota)
		}
		if d.Path, err = u.absolute(path); err != nil {
			return nil, err
		}
		dirs = append(dirs, d)
	}
	return dirs, nil
}

// expandWatermark sets the high or the low watermark of every tier.
func expandWatermark(which string) func(flagUse) ([]Pair, error) {
	return func(u flagUse) (pairs []Pair, err error) {
		if len(slices.Compact(slices.Clone(u.values))) > 1 {
			return nil, invalidf("it applies to all tiers, so give it once; for one tier write e.g. -D%s.watermark.%s.ratio=%s", tierPrefix(1), which, u.last())
		}
		for level := range u.levels {
			pairs = append(pairs, Pair{Key: tierPrefix(level) + ".watermark." + which + ".ratio", Value: u.last()})
		}
		_, err = ParseRatio(u.last())
		return pairs, err
	}
}

// levelsMentioned returns the number of tiers up to the last one that a setting is about.
func levelsMentioned(settings []setting) int {
	levels := 1
	for _, w := range settings {
		if level, ok := levelOf(gooseName(w.key)); ok && level < maxTiers {
			levels = max(levels, level+1)
		}
	}
	return levels
}

// SplitJavaOpts takes the -Dkey=value pairs out of a JVM option list, in order.
// Options are separated by white space; quotes, single or double, keep white
// space together when they are closed. Whatever else a JVM takes (-Xmx16G,
// -XX:…) is skipped.
func SplitJavaOpts(text string) []Pair {
	var pairs []Pair
	for _, word := range splitWords(text) {
		definition, ok := strings.CutPrefix(word, "-D")
		if !ok {
			continue
		}
		if p := splitPair(definition); p.Key != "" {
			pairs = append(pairs, p)
		}
	}
	return pairs
}

// splitPair cuts key=value; a key alone has the empty value.
func splitPair(text string) Pair {
	key, value, _ := strings.Cut(text, "=")
	return Pair{Key: strings.TrimSpace(key), Value: strings.TrimSpace(value)}
}

func splitWords(text string) []string {
	var words []string
	var word strings.Builder
	inWord := false
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch {
		case strings.IndexByte(" \t\r\n", c) >= 0:
			if inWord {
				words = append(words, word.String())
				word.Reset()
			}
			inWord = false
			continue
		case c == '"' || c == '\'':
			if n := strings.IndexByte(text[i+1:], c); n >= 0 {
				word.WriteString(text[i+1 : i+1+n])
				i += n + 1
				inWord = true
				continue
			}
		}
		word.WriteByte(c)
		inWord = true
	}
	if inWord {
		words = append(words, word.String())
	}
	return words
}

// FormatJavaOpts writes properties as the -D pairs that SplitJavaOpts reads.
func FormatJavaOpts(values map[string]string) string {
	var words []string
	for _, k := range sortedKeys(values) {
		words = append(words, quoteWord("-D"+k+"="+values[k]))
	}
	return strings.Join(words, " ")
}

// quoteWord keeps a word together. Nothing can be escaped within quotes: a quote goes into the other kind.
func quoteWord(word string) string {
	if !strings.ContainsAny(word, " \t\r\n'\"") {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'"'"'`) + "'"
}

func code(s string) string {
	if s == "" {
		return ""
	}
	return "`" + s + "`"
}
