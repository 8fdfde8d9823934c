// Package scheme chooses a kind of under file system by its URI:
//
//	http://host/dir/  https://host/dir/        a web directory      kind "web"
//	s3://bucket/dir  s3a://bucket/dir          a bucket of S3        kind "s3"
//	cosn://bucket-appid/dir  cos://…           a bucket of COS       kind "cosn"
//	oss://bucket/dir                           a bucket of OSS       kind "oss"
//	gs://bucket/dir  gcs://bucket/dir          a bucket of Google's  kind "gs"
//	az://container/dir  abfs[s]://  wasb[s]:// a container of Azure kind "azure"
//	file:///dir  local:///dir  /dir            a folder of this host kind "local"
//	hdfs://nameservice/dir  hdfs://host:port/  a folder in HDFS      kind "hdfs"
//	hf://owner/model  hf://datasets/owner/name a commit on the hub   kind "hf"
//	hf://buckets/owner/name                    a bucket on the hub   kind "s3"
//	frozen:///dir                              a state of a tree     kind "frozen"
//	snapshot:///dir                            a version of a tree   kind "snapshot"
//
// and turns mount options, which are properties of GooseFS's names, into the kind's own.
package scheme

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/azure"
	"goosefs/ufs/cosn"
	"goosefs/ufs/file"
	"goosefs/ufs/frozen"
	"goosefs/ufs/gs"
	"goosefs/ufs/hdfs"
	"goosefs/ufs/hf"
	"goosefs/ufs/hidden"
	"goosefs/ufs/link"
	"goosefs/ufs/oss"
	"goosefs/ufs/s3"
	"goosefs/ufs/web"
)

// Kinds, as the list of mounts prints them.
const (
	KindWeb   = "web"
	KindLocal = "local"
	KindHDFS  = "hdfs"
	KindS3    = "s3"
	KindCOS   = "cosn"
	KindOSS   = "oss"
	KindGS    = "gs"
	KindAzure = "azure"
	KindHub   = "hf"

	KindFrozen   = "frozen"   // see package frozen; "fs freeze" mounts them, not people
	KindSnapshot = "snapshot" // the same for "snapshot create"
)

// The options of web directories. Open ignores others; see Check.
const (
	webTimeout      = "goosefs.underfs.web.connection.timeout"
	webTimeoutAsIs  = "goosefs.underfs.web.connnection.timeout" // the spelling of GooseFS
	webLastModified = "goosefs.underfs.web.header.last.modified"
	webParentNames  = "goosefs.underfs.web.parent.names"
	webTitles       = "goosefs.underfs.web.titles"
	webConnections  = "goosefs.underfs.web.connections.max"
	webAllow        = "goosefs.underfs.web.allow"
	webDeny         = "goosefs.underfs.web.deny"
)

// Open opens the under file system at uri. It does not connect to anything, but a
// local folder must exist. A caller that is done closes it, if it is an io.Closer.
func Open(uri string, options map[string]string) (u ufs.UFS, kind string, err error) {
	return OpenLogged(uri, options, nil)
}

// OpenLogged is Open for an under file system that logs what it leaves out; nil logs nothing.
func OpenLogged(uri string, options map[string]string, log *slog.Logger) (u ufs.UFS, kind string, err error) {
	return OpenHiding(uri, options, log, nil)
}

// OpenHiding is OpenLogged for a server, whose state no source may show.
func OpenHiding(uri string, options map[string]string, log *slog.Logger, state *hidden.Set) (u ufs.UFS, kind string, err error) {
	if err := checkTokenFiles(uri, options, state); err != nil {
		return nil, "", err
	}
	scheme, rest, found := strings.Cut(uri, "://")
	switch scheme = strings.ToLower(scheme); {
	case strings.HasPrefix(uri, "/"):
		u, err = file.New(uri, file.Options{Logger: log, Hidden: state})
		kind = KindLocal
	case found && (scheme == "file" || scheme == "local"):
		path, pathErr := localPath(uri, rest)
		if pathErr != nil {
			return nil, "", pathErr
		}
		u, err = file.New(path, file.Options{Logger: log, Hidden: state})
		kind = KindLocal
	case found && (scheme == "http" || scheme == "https"):
		opt, optErr := webOptions(uri, options)
		if optErr != nil {
			return nil, "", optErr
		}
		if instead := azure.Instead(uri); instead != "" {
			return nil, "", refused(uri, instead)
		}
		opt.Logger = log
		u, err = web.New(uri, opt)
		kind = KindWeb
	case found && scheme == "hf" && !ufs.IsHubBucket(uri):
		rule, ruleErr := addressRule(uri, options)
		if ruleErr != nil {
			return nil, "", ruleErr
		}
		u, err = hf.New(uri, options, rule)
		kind = KindHub
	case found && scheme == "hdfs":
		u, err = hdfs.New(uri, asStored(uri, options, log), log)
		kind = KindHDFS
	case found && (scheme == "s3" || scheme == "s3a" || scheme == "hf"):
		u, err = s3.New(uri, asStored(uri, options, log), log)
		kind = KindS3
	case found && (scheme == "cosn" || scheme == "cos"):
		u, err = cosn.New(uri, asStored(uri, options, log), log)
		kind = KindCOS
	case found && scheme == "oss":
		u, err = oss.New(uri, own(KindOSS, options), log)
		kind = KindOSS
	case found && (scheme == "gs" || scheme == "gcs"):
		u, err = gs.New(uri, own(KindGS, options), log)
		kind = KindGS
	case found && slices.Contains([]string{"az", "abfs", "abfss", "wasb", "wasbs"}, scheme):
		u, err = azure.New(uri, own(KindAzure, options), log)
		kind = KindAzure
	case found && scheme == frozen.Scheme:
		u, err = frozen.New(uri, options, nil)
		kind = KindFrozen
	case found && scheme == frozen.SnapshotScheme:
		u, kind = frozen.NewSnapshot(uri, options), KindSnapshot
	case found && (scheme == "ofs" || scheme == "chdfs"):
		return nil, "", refused(uri, scheme+" is not supported: mount its bucket as cosn://bucket-appid/, or a folder where its own client is mounted")
	case found:
		return nil, "", refused(uri, "the scheme "+scheme+" is not supported (supported: http, https, hf, hdfs, s3, s3a, cosn, cos, oss, gs, az, abfs, abfss, wasb, wasbs, file, local, or an absolute path)")
	default:
		return nil, "", refused(uri, "neither a URI with a scheme (http, https, hf, hdfs, s3, s3a, cosn, cos, oss, gs, az, abfs, abfss, wasb, wasbs, file, local) nor an absolute path")
	}
	if err != nil {
		return nil, "", err
	}
	return u, kind, nil
}

// checkTokenFiles refuses an option that would have a key of the server sent to an endpoint, as the token of an identity.
func checkTokenFiles(uri string, options map[string]string, state *hidden.Set) error {
	for key, path := range options {
		if !strings.Contains(key, ".token.file") {
			continue
		}
		if place, is := state.View().Is(strings.TrimSpace(path)); is {
			return badOption(uri, options, key, place+" is part of the state of goosefs's servers, and no token of an identity")
		}
	}
	return nil
}

// Folder is the path of the folder of this host that uri names; "" if it names none.
func Folder(uri string) string {
	if strings.HasPrefix(uri, "/") {
		return uri
	}
	scheme, rest, _ := strings.Cut(uri, "://")
	if !strings.EqualFold(scheme, "file") && !strings.EqualFold(scheme, "local") {
		return ""
	}
	path, _ := localPath(uri, rest) // without one it cannot be opened
	return path
}

func refused(uri, text string) error {
	return &fs.PathError{Op: "mount", Path: web.Mask(uri), Err: &ufs.Reason{Errno: syscall.EINVAL, Text: text}}
}

// localPath is the path in a file:// or local:// URI. Percent signs are decoded
// where they encode something, and kept where they are just part of a name.
func localPath(uri, rest string) (string, error) {
	host, path, found := strings.Cut(rest, "/")
	if !found || host != "" && host != "localhost" {
		return "", refused(uri, "a local URI has three slashes and an absolute path, as in file:///data")
	}
	path = "/" + path
	if decoded, err := url.PathUnescape(path); err == nil {
		path = decoded
	}
	if strings.ContainsRune(path, 0) {
		return "", refused(uri, "the path has a NUL in it")
	}
	return path, nil
}

// webOptions reads the options of a web directory.
func webOptions(uri string, options map[string]string) (opt web.Options, err error) {
	bad := func(key, why string) error { return badOption(uri, options, key, why) }
	for _, key := range []string{webTimeoutAsIs, webTimeout} {
		if value := options[key]; value != "" {
			if opt.CallTimeout, err = duration(value); err != nil || opt.CallTimeout <= 0 {
				return opt, bad(key, "not a time span such as 60s, 2min or 500ms")
			}
		}
	}
	if value := options[webLastModified]; value != "" {
		if opt.LastModified, err = layout(value); err != nil {
			return opt, bad(webLastModified, err.Error())
		}
	}
	if opt.Limits, err = link.ReadLimits(webTable().Pick(options), webConnections); err != nil {
		return opt, refused(uri, err.Error())
	}
	if opt.File, err = webTable().Pick(options).Bool(web.FileOption, false); err != nil {
		return opt, bad(web.FileOption, "neither true nor false")
	}
	opt.Mirrors = list(options[web.MirrorsOption])
	opt.Titles = list(options[webTitles])
	opt.ParentNames = list(options[webParentNames])
	rule, err := addressRule(uri, options)
	opt.Allow, opt.Deny = rule.Allow, rule.Deny
	return opt, err
}

func badOption(uri string, options map[string]string, key, why string) error {
	return refused(uri, "option "+key+"="+options[key]+": "+why)
}

// addressRule reads the options of addressTable.
func addressRule(uri string, options map[string]string) (r link.AddressRule, err error) {
	if r.Allow, err = prefixes(options[webAllow]); err != nil {
		return r, badOption(uri, options, webAllow, "not a list of addresses and networks such as 10.0.0.0/8: "+err.Error())
	}
	if r.Deny, err = prefixes(options[webDeny]); err != nil {
		return r, badOption(uri, options, webDeny, "not a list of addresses, networks, or the words loopback and private: "+err.Error())
	}
	return r, nil
}

// list splits at commas; nil if there is nothing.
func list(value string) (words []string) {
	for word := range strings.SplitSeq(value, ",") {
		if word = strings.TrimSpace(word); word != "" {
			words = append(words, word)
		}
	}
	return words
}

// prefixes reads addresses, networks, and the words loopback and private.
func prefixes(value string) (all []netip.Prefix, err error) {
	for _, word := range list(value) {
		switch ip, ipErr := netip.ParseAddr(word); {
		case word == "loopback":
			all = append(all, link.LoopbackAddresses()...)
		case word == "private":
			all = append(all, link.PrivateAddresses()...)
		case ipErr == nil:
			all = append(all, netip.PrefixFrom(ip.Unmap(), ip.Unmap().BitLen()))
		default:
			p, err := netip.ParsePrefix(word)
			if err != nil {
				return nil, err
			}
			all = append(all, p.Masked())
		}
	}
	return all, nil
}

// duration reads GooseFS's time spans: a number and a unit (ms, s, sec, min, m, h,
// hour, d, day and their plurals and long forms), or milliseconds without one.
func duration(s string) (time.Duration, error) {
	s = strings.ToLower(strings.TrimSpace(s))
	digits := strings.TrimRight(s, "abcdefghijklmnopqrstuvwxyz ")
	amount, err := strconv.ParseFloat(digits, 64)
	if err != nil {
		return 0, err
	}
	unit := time.Millisecond
	switch strings.TrimSpace(s[len(digits):]) {
	case "", "ms", "millisecond", "milliseconds":
	case "s", "sec", "second", "seconds":
		unit = time.Second
	case "m", "min", "minute", "minutes":
		unit = time.Minute
	case "h", "hr", "hour", "hours":
		unit = time.Hour
	case "d", "day", "days":
		unit = 24 * time.Hour
	default:
		return 0, fmt.Errorf("unknown unit in %q", s)
	}
	if span := amount * float64(unit); span >= 0 && span < float64(1<<62) {
		return time.Duration(span), nil
	}
	return 0, errors.New("out of range")
}

// layout turns a date pattern of Java's, as GooseFS's property holds it, into one of
// package time: runs of one letter are fields, text in single quotes is itself.
func layout(pattern string) (string, error) {
	var out strings.Builder
	for i := 0; i < len(pattern); {
		c := pattern[i]
		switch {
		case c == '\'':
			end := strings.IndexByte(pattern[i+1:], '\'')
			if end < 0 {
				return "", errors.New("a quote is not closed")
			}
			if out.WriteString(pattern[i+1 : i+1+end]); end == 0 {
				out.WriteByte('\'')
			}
			i += end + 2
		case 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z':
			run := len(pattern[i:]) - len(strings.TrimLeft(pattern[i:], string(c)))
			field, ok := dateField(c, run)
			if !ok {
				return "", fmt.Errorf("the field %q is not known", pattern[i:i+run])
			}
			out.WriteString(field)
			i += run
		default:
			out.WriteByte(c)
			i++
		}
	}
	return out.String(), nil
}

// dateField is package time's word for n times the letter c of a Java pattern.
func dateField(c byte, n int) (field string, ok bool) {
	short := func(one, two string) (string, bool) {
		if n == 1 {
			return one, true
		}
		return two, n == 2
	}
	switch c {
	case 'E':
		if n <= 3 {
			return "Mon", true
		}
		return "Monday", true
	case 'd':
		return short("2", "02")
	case 'M':
		if n >= 3 {
			return map[bool]string{true: "Jan", false: "January"}[n == 3], true
		}
		return short("1", "01")
	case 'y':
		if n == 2 {
			return "06", true
		}
		return "2006", true
	case 'H':
		return "15", n <= 2
	case 'h':
		return short("3", "03")
	case 'm':
		return short("4", "04")
	case 's':
		return short("5", "05")
	case 'S':
		return strings.Repeat("0", n), n <= 9
	case 'a':
		return "PM", true
	case 'z':
		return "MST", true
	case 'Z':
		return "-0700", true
	case 'X':
		return map[int]string{1: "Z07", 2: "Z0700", 3: "Z07:00"}[n], n <= 3
	}
	return "", false
}
