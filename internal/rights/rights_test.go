package rights

import "testing"

func denyEve(mode uint32) File {
	return File{Mode: mode, Group: "hr", ACL: []Entry{{NamedUser, "eve", 0}, {OwningGroup, "", 5}}}
}

func TestCopy(t *testing.T) {
	hr, staff := File{Group: "hr"}, File{Group: "staff"}
	inherits := File{Group: "hr", ACL: []Entry{{NamedUser, "eve", 7}, {OwningGroup, "", 5}}}
	for name, c := range map[string]struct {
		rule           Copying
		original, made File
		first, final   uint32
	}{
		"private":              {Copying{Umask: 0o022}, File{Mode: 0o600, Group: "hr"}, hr, 0o600, 0o600},
		"public":               {Copying{Umask: 0o022}, File{Mode: 0o777, Group: "hr"}, staff, 0o755, 0o755},
		"umask":                {Copying{Umask: 0o077}, File{Mode: 0o644, Group: "hr"}, hr, 0o600, 0o600},
		"same group":           {Copying{}, File{Mode: 0o640, Group: "hr"}, hr, 0o600, 0o640},
		"another group":        {Copying{}, File{Mode: 0o640, Group: "hr"}, staff, 0o600, 0o600},
		"unknown groups":       {Copying{}, File{Mode: 0o640}, File{}, 0o600, 0o600},
		"a group is kept out":  {Copying{}, File{Mode: 0o604, Group: "hr"}, staff, 0o600, 0o600},
		"an inherited list":    {Copying{}, File{Mode: 0o640, Group: "hr"}, inherits, 0o600, 0o600},
		"a user is denied":     {Copying{}, denyEve(0o644), hr, 0o600, 0o600},
		"the same list":        {Copying{}, denyEve(0o644), denyEve(0), 0o600, 0o644},
		"a group is denied":    {Copying{}, File{Mode: 0o644, Group: "hr", ACL: []Entry{{OwningGroup, "", 4}, {NamedGroup, "temps", 0}}}, hr, 0o600, 0o640},
		"only a mask":          {Copying{}, File{Mode: 0o660, Group: "hr", ACL: []Entry{{NamedUser, "bob", 6}, {OwningGroup, "", 0}}}, hr, 0o600, 0o600},
		"set-id bits":          {Copying{}, File{Mode: 0o6755}, hr, 0o755, 0o755},
		"no rights":            {Copying{}, File{}, hr, 0o400, 0o400},
		"a sticky directory":   {Copying{}, File{Dir: true, Mode: 0o3777}, hr, 0o1777, 0o1777},
		"a closed directory":   {Copying{}, File{Dir: true, Mode: 0o500}, hr, 0o700, 0o700},
		"an exposed directory": {Copying{Exposed: true}, File{Mode: 0o644, Group: "hr"}, hr, 0o600, 0o600},
	} {
		c.made.Mode = c.rule.First(c.original)
		if final := c.rule.Final(c.original, c.made); c.made.Mode != c.first || final != c.final {
			t.Errorf("%s: %o, then %o; want %o, then %o", name, c.made.Mode, final, c.first, c.final)
		}
	}
}

func TestInto(t *testing.T) {
	dir := func(mode uint32, group string) File { return File{Dir: true, Mode: mode, Group: group} }
	for i, c := range []struct {
		above            bool
		original, target File
		want             bool
	}{
		{false, dir(0o755, "hr"), dir(0o777, "staff"), false},
		{false, dir(0o700, "hr"), dir(0o755, "hr"), true},
		{false, dir(0o750, "hr"), dir(0o750, "hr"), false},
		{false, dir(0o750, "hr"), dir(0o750, "staff"), true},
		{false, denyEve(0o755), dir(0o755, "hr"), true},
		{false, denyEve(0o755), denyEve(0o755), false},
		{true, dir(0o755, "hr"), dir(0o755, "hr"), true},
		{true, dir(0o755, "hr"), dir(0o700, "hr"), false},
	} {
		if got := (Copying{Exposed: c.above}).Into(c.original, c.target).Exposed; got != c.want {
			t.Errorf("case %d: exposed is %t", i, got)
		}
	}
}
