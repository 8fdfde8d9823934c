package cmdline

import (
	"math"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestSplitProperties(t *testing.T) {
	for _, c := range []struct{ line, rest, props string }{
		{"goosefs fs ls /", "goosefs fs ls /", ""},
		{"goosefs fs -Da=0 ls -R /x", "goosefs fs ls -R /x", "-Da=0"},
		{"goosefs -Da=1 fs ls -R -Db=2=3 /x -Da=2", "goosefs fs ls -R /x", "-Da=1 -Db=2=3 -Da=2"},
		{"goosefs fs ls -Da= -- -Db=1", "goosefs fs ls -- -Db=1", "-Da="},
		{"goosefs fs ls -D -Dab", "goosefs fs ls -D -Dab", ""},
	} {
		rest, props := SplitProperties(strings.Fields(c.line))
		if got := strings.Join(rest, " "); got != c.rest {
			t.Errorf("%s: rest %q, want %q", c.line, got, c.rest)
		}
		if got := strings.Join(props, " "); got != c.props {
			t.Errorf("%s: props %q, want %q", c.line, got, c.props)
		}
	}
}

func TestReorderFlags(t *testing.T) {
	flags := []cli.Flag{
		&cli.BoolFlag{Name: "R"}, &cli.BoolFlag{Name: "h"}, &cli.BoolFlag{Name: "readonly"},
		&cli.StringFlag{Name: "expire-time", Aliases: []string{"e"}}, &cli.StringFlag{Name: "c"},
	}
	for _, c := range []struct{ line, want string }{
		{"", "--"},
		{"/a /b", "-- /a /b"},
		{"/a -R /b --readonly", "-R --readonly -- /a /b"},
		{"/path --expire-time 1", "--expire-time 1 -- /path"},
		{"/path -expire-time=1 -e 2", "-expire-time=1 -e 2 -- /path"},
		{"-Rh /path", "-R -h -- /path"},
		{"/path -c -5", "-c -5 -- /path"},
		{"/path -c", "flag -c needs a value"},
		{"-R -- -h --", "-R -- -h --"},
		{"- /path", "-- - /path"},
		{"-Rc /path", "unknown flag -Rc; did you mean -R?"},
		{"--readnoly /path", "unknown flag --readnoly; did you mean --readonly?"},
		{"--nothing-like-it", "unknown flag --nothing-like-it"},
		{"-expiretime 1", "unknown flag -expiretime; did you mean --expire-time?"},
	} {
		got, err := ReorderFlags(flags, strings.Fields(c.line))
		text := strings.Join(got, " ")
		if err != nil {
			text = err.Error()
		}
		if text != c.want {
			t.Errorf("%q: %q, want %q", c.line, text, c.want)
		}
	}
}

func TestHumanSize(t *testing.T) {
	for bytes, want := range map[int64]string{
		0: "0B", -1: "-1B", 5120: "5120B", 5121: "5.00KB", 5130: "5.01KB", 5 << 20: "5120.00KB", 5<<20 + 6000: "5.01MB",
		5000000000: "4768.37MB", 10 << 30: "10.00GB", 1610612736000: "1500.00GB", 6 << 40: "6.00TB",
		math.MaxInt64: "8192.00PB",
	} {
		if got := HumanSize(bytes); got != want {
			t.Errorf("%d is %s, want %s", bytes, got, want)
		}
	}
}

func TestCommas(t *testing.T) {
	for n, want := range map[int64]string{0: "0", 999: "999", 1000: "1,000", 6367897: "6,367,897", -1234: "-1,234", -999: "-999"} {
		if got := Commas(n); got != want {
			t.Errorf("%d is %s, want %s", n, got, want)
		}
	}
}

func TestShown(t *testing.T) {
	for name, want := range map[string]string{
		"/a b/ü/文件":           "/a b/ü/文件",
		"/a\x1b[31mred":       `"/a\x1b[31mred"`,
		"/line\nfeed":         `"/line\nfeed"`,
		"/bad\xff":            `"/bad\xff"`,
		"/right\u202eto left": `"/right\u202eto left"`,
	} {
		if got := Shown(name); got != want {
			t.Errorf("%q is shown as %s, want %s", name, got, want)
		}
	}
	if got, want := OneLine("read \"/a\n\": gone"), `read "/a\n": gone`; got != want {
		t.Errorf("an error reads %s, want %s", got, want)
	}
}
