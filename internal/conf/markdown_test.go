package conf

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write docs/reference/properties.md anew")

func TestMarkdown(t *testing.T) {
	const path = "../../docs/reference/properties.md"
	if *update {
		if err := os.MkdirAll("../../docs/reference", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, markdown(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, markdown()) {
		t.Errorf("%s is not what the table says; run: go test ./internal/conf -run TestMarkdown -update", path)
	}
}

// markdown is docs/reference/properties.md, made from the table.
func markdown() []byte {
	var b bytes.Buffer
	b.WriteString(markdownHead)
	b.WriteString("\n## Flags\n\n| Flag | Meaning | Sets |\n| --- | --- | --- |\n")
	for _, f := range Flags() {
		if f.Env != "" {
			f.Usage += ". Environment: " + code(f.Env)
		}
		fmt.Fprintf(&b, "| `--%s %s` | %s | %s |\n", f.Name, f.Argument, f.Usage, f.sets)
	}
	for _, g := range groups() {
		fmt.Fprintf(&b, "\n## %s\n\n", g.title)
		if g.rows[0].Ignored != "" {
			writeIgnored(&b, g.rows)
			continue
		}
		b.WriteString("| Property | Type | Default | Read by | Meaning |\n| --- | --- | --- | --- | --- |\n")
		for _, p := range g.rows {
			shown := code(p.Default)
			if p.Name == "goosefs.user.file.metadata.sync.interval" {
				shown = "`1min` in effect" // the masters give each new source that interval unless the property is set
			}
			readers := p.Scope.String()
			if strings.HasPrefix(p.Meaning, "No effect") {
				readers = "none"
			}
			fmt.Fprintf(&b, "| `%s` | %v | %s | %s | %s |\n", p.Name, p.Type, shown, readers, cell(p.describe()))
		}
	}
	return b.Bytes()
}

// markdownCommon lists the properties that most clusters set.
const markdownCommon = "## Start with these\n\n| Property | Sets |\n| --- | --- |\n" +
	"| `goosefs.master.rpc.addresses` | the masters, for clients and workers |\n" +
	"| `goosefs.master.embedded.journal.addresses` | the masters, for each other |\n" +
	"| `goosefs.master.hostname` | this master's name, if it cannot be detected |\n" +
	"| `goosefs.work.dir` | the folder for the journal and other state |\n" +
	"| `goosefs.worker.tieredstore.level0.alias` | the medium of the first tier: MEM, SSD or HDD |\n" +
	"| `goosefs.worker.tieredstore.level0.dirs.path` | its cache folders |\n" +
	"| `goosefs.worker.tieredstore.level0.dirs.quota` | the size of each |\n" +
	"| `goosefs.worker.tieredstore.level0.watermark.high.ratio` | where eviction starts |\n" +
	"| `goosefs.worker.tieredstore.level0.watermark.low.ratio` | where eviction stops |\n" +
	"| `goosefs.user.file.writetype.default` | whether writes wait for the source |\n" +
	"| `goosefs.user.file.replication.durable` | how many workers keep a pending file |\n" +
	"| `goosefs.user.file.metadata.sync.interval` | how soon changes in a source show; a minute unless it is set |\n" +
	"| `goosefs.security.tls.mode` | TLS between hosts |\n" +
	"| `goosefs.security.authorization.permission.enabled` | whether owners and modes are enforced |\n" +
	"| `goosefs.master.daily.backup.enabled` | daily backups of the namespace |\n"

const markdownHead = `# Properties

<!-- Made from the table in internal/conf/ by: go test ./internal/conf -run TestMarkdown -update -->

` + markdownCommon + `
## Where values come from

` + "`goosefs getConf`" + ` shows the values that a process would have, ` + "`goosefs getConf --source`" + ` where they come from.

Later places in this list override earlier ones. An empty value counts as not set, except in a [security setting](#mistakes-in-security-settings).

1. the default below;
2. the properties file: that of ` + "`--config`" + `, or the first that exists of ` + "`$GOOSEFS_CONFIG_FILE`, `$GOOSEFS_CONF_DIR/goosefs-site.properties`, `$GOOSEFS_HOME/conf/goosefs-site.properties`, `~/.goosefs/goosefs-site.properties`, `/etc/goosefs/goosefs-site.properties`" + `;
3. the environment variable that is named with the property or flag, if any;
4. the ` + "`-Dkey=value`" + ` pairs in ` + "`GOOSEFS_JAVA_OPTS`" + `, then those in the variable of the role: ` + "`GOOSEFS_MASTER_JAVA_OPTS`, `GOOSEFS_WORKER_JAVA_OPTS`, `GOOSEFS_FUSE_JAVA_OPTS`, `GOOSEFS_USER_JAVA_OPTS`" + ` (the last two after ` + "`GOOSEFS_CLIENT_JAVA_OPTS`" + `); other options of a JVM are skipped;
5. the [flags](#flags);
6. ` + "`-Dkey=value`" + ` on the command line.

` + "`${goosefs.work.dir}`" + ` in a value is another property, ` + "`${HOSTNAME}`" + ` (no dot) an environment variable; an undefined variable is empty.

Sizes count in 1024s: ` + "`64MB`, `2G` = `2GB` = `2Gi` = `2GiB`, `1.5G`" + `. Durations: ` + "`500ms`, `10s`, `30sec`, `5min`, `1h`, `2day`" + `; a bare number counts milliseconds. Ratios: ` + "`0.8` or `80%`" + `. Lists are separated by commas; lists of folders, sizes and addresses by semicolons and blanks, too.

A running process reads the properties file again when it gets SIGHUP, as from ` + "`systemctl reload`" + `. It applies the properties that are marked as reloadable, and logs which of the others changed and need a restart.

Alluxio's names are accepted: ` + "`alluxio.master.hostname` is `goosefs.master.hostname`" + `. Those that GooseFS does not have are named in a warning.

The properties file is UTF-8 or UTF-16. To use another encoding, name it in one of the first two lines: ` + "`# coding: gbk`" + `. Comments may be in any encoding.

In names, {x} stands for a number and any other {word} for any text. Under "Read by", a client is a command, a mount or a proxy. An under file system is a source.

## Mistakes in security settings

These are the properties under [Security](#security), and ` + "`goosefs.master.readonly`, `goosefs.master.mount.table.root.readonly`, `goosefs.master.secrets.key.file`, `goosefs.master.audit.logging.enabled` and `goosefs.proxy.tls.folder`" + `. No process or command starts, ` + "`goosefs validateConf`" + ` fails, and a manifest is refused, with

- an empty value, also of an environment variable, or a reference to a variable that is not set. Only ` + "`goosefs.security.unverified.networks`" + ` may be empty, which means none;
- a name that nearly is one of them, as in another case or with another prefix;
- any other unknown name of GooseFS or Alluxio that has one of the words security, authentication, authorization, impersonation, kerberos, ranger, tls and ssl. It asks for a protection that it would not get.
`

func writeIgnored(b *bytes.Buffer, rows []Property) {
	b.WriteString("Properties of GooseFS that a configuration may contain, and why they have no effect here.\n\n| Property | Why |\n| --- | --- |\n")
	var names []string // of consecutive rows with one reason
	for i, p := range rows {
		names = append(names, code(p.Name))
		if i+1 == len(rows) || rows[i+1].Ignored != p.Ignored {
			fmt.Fprintf(b, "| %s | %s |\n", strings.Join(names, "<br>"), cell(p.Ignored))
			names = nil
		}
	}
}

// describe is the meaning and all else that the columns do not say.
func (p Property) describe() string {
	text := p.Meaning
	isClass := func(value string) bool { return strings.Contains(value, ".") } // the meaning says that these are accepted
	if values := slices.DeleteFunc(slices.Clone(p.Values), isClass); len(values) > 0 {
		text += " One of " + strings.Join(quoteAll(values), ", ") + "."
	}
	if p.Env != "" {
		text += " Environment: `" + p.Env + "`."
	}
	if len(p.Aliases) > 0 {
		text += " Also written " + strings.Join(quoteAll(p.Aliases), ", ") + "."
	}
	if p.Secret {
		text += " Secret: never shown."
	}
	if p.Live {
		text += " Reloadable."
	}
	return text
}

func quoteAll(words []string) []string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = "`" + w + "`"
	}
	return quoted
}

func cell(s string) string { return strings.ReplaceAll(s, "|", `\|`) }
