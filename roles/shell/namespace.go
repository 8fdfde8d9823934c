package shell

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/secrets"

	"github.com/urfave/cli/v2"
)

// nsVerbs are the commands under goosefs ns, but help.
func nsVerbs() []entry {
	return []entry{
		cacheRestrictVerb(), cacheRestrictListVerb(), nsCreateVerb(), nsDeleteVerb(), nsListVerb("list"), nsListVerb("ls"),
		setPolicyVerb(), nsSetTTLVerb(), nsStatVerb(), unsetPolicyVerb(), nsUnsetTTLVerb(), nsUpdateVerb(),
	}
}

// policyFlags are of commands that set policies. They take GooseFS's numbers, and names.
func policyFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "wPolicy", Usage: "default write type of new files: " + writePolicies().text()},
		&cli.StringFlag{Name: "rPolicy", Usage: "caching of files that are read: " + readPolicies().text()},
	}
}

// numbered are things that have numbers from 1 on, and names.
type numbered []string

func writePolicies() numbered {
	var names numbered
	for p := client.MustCache; p <= client.None; p++ {
		names = append(names, p.String())
	}
	return names
}

func readPolicies() numbered {
	var names numbered
	for p := client.NoCache; p <= client.CacheConsistent; p++ {
		names = append(names, p.String())
	}
	return names
}

// text is "1 A, 2 B or 3 C".
func (n numbered) text() string {
	var parts []string
	for i, name := range n {
		parts = append(parts, fmt.Sprintf("%d %s", i+1, name))
	}
	last := len(parts) - 1
	return strings.Join(parts[:last], ", ") + " or " + parts[last]
}

// policyOf is the number that a flag gives, itself or by name; 0 if it is not given.
func policyOf(s *session, flag string, names numbered) (int, error) {
	value := s.flags.String(flag)
	if !s.flags.IsSet(flag) {
		return 0, nil
	}
	for i, name := range names {
		if value == strconv.Itoa(i+1) || strings.EqualFold(value, name) {
			return i + 1, nil
		}
	}
	return 0, usagef("--%s: there is no policy %q; it is %s", flag, value, names.text())
}

// policiesOf are those that the flags give, 0 where they give none.
func policiesOf(s *session) (write client.WriteType, read client.ReadPolicy, err error) {
	w, err := policyOf(s, "wPolicy", writePolicies())
	if err != nil {
		return 0, 0, err
	}
	r, err := policyOf(s, "rPolicy", readPolicies())
	return client.WriteType(w), client.ReadPolicy(r), err
}

// mountFlags are of commands that say how a namespace is mounted.
func mountFlags() []cli.Flag {
	return []cli.Flag{
		toggle("readonly", "make it read-only"),
		toggle("shared", "let all users of the cluster access it"),
		&cli.GenericFlag{Name: "secret", Usage: "a property, `key=val`, whose value is never shown; may be repeated", Value: options{}},
		&cli.GenericFlag{Name: "attribute", Aliases: []string{"option"}, Usage: "a property, `key=val`; may be repeated", Value: options{}},
	}
}

// mountProperties are all that the flags give, and the names of those that are secret.
func mountProperties(s *session) (all map[string]string, secrets []string) {
	hidden, _ := s.flags.Generic("secret").(options)
	open, _ := s.flags.Generic("attribute").(options)
	all = map[string]string{}
	for name, value := range open {
		all[name] = value
	}
	for name, value := range hidden {
		all[name] = value
	}
	return all, slices.Sorted(maps.Keys(hidden))
}

// namespaceName takes a namespace's path for its name.
func namespaceName(arg string) (string, error) {
	name := strings.TrimSuffix(strings.TrimPrefix(arg, "/"), "/")
	if name == "" || strings.Contains(name, "/") {
		return "", usagef("%q is not a valid namespace: use the name of a directory in /", arg)
	}
	return name, nil
}

// namespaceOf is the name that the first argument gives, and the cluster that is asked about it.
func namespaceOf(s *session) (name string, c cluster, err error) {
	if name, err = namespaceName(s.arg(0)); err == nil {
		c, err = s.cluster()
	}
	return name, c, err
}

// orDash shows that there is nothing.
func orDash(text string) string { return cmp.Or(text, "-") }

func nsCreateVerb() verb {
	return verb{
		name: "create", args: "[--wPolicy <1-6>] [--rPolicy <1-5>] [--readonly] [--shared] [--secret <key=val>] [--attribute <key=val>] <namespace> <ufsURI>",
		summary: "mount an under file system as a namespace in /, with policies for its files",
		about:   "The default policies are CACHE_THROUGH and CACHE. A write type that is set for a file overrides the policy.",
		examples: []string{"goosefs ns create data https://example.org/data/ --rPolicy 2",
			"goosefs ns create test_cos cosn://example-1250000000/ --wPolicy 1 --rPolicy 1 --secret fs.cosn.userinfo.secretKey=x --attribute fs.cosn.bucket.region=ap-guangzhou"},
		flags: func() []cli.Flag { return append(policyFlags(), mountFlags()...) },
		min:   2, max: 2,
		run: runNsCreate,
	}
}

func runNsCreate(ctx context.Context, s *session) error {
	name, err := namespaceName(s.arg(0))
	if err != nil {
		return err
	}
	write, read, err := policiesOf(s)
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	o := client.NamespaceOptions{ReadOnly: s.flags.Bool("readonly"), Shared: s.flags.Bool("shared"), Write: write, Read: read}
	o.Options, o.Secrets = mountProperties(s)
	if err := c.CreateNamespace(ctx, name, s.arg(1), o); err != nil {
		return err
	}
	return s.sayf("Create the namespace: %s\n", s.name(name))
}

func nsUpdateVerb() verb {
	return verb{
		name: "update", args: "[--readonly] [--shared] [--secret <key=val>] [--attribute <key=val>] <namespace>",
		summary: "change how a namespace is mounted",
		about: "Settings that are not given do not change. --readonly=false and --shared=false turn them off, and key= removes a property. " +
			"Nothing changes if the under file system cannot be read with the new settings.",
		examples: []string{"goosefs ns update --readonly data", "goosefs ns update --secret fs.cosn.userinfo.secretKey=y test_cos"},
		flags:    mountFlags,
		min:      1, max: 1,
		run: runNsUpdate,
	}
}

func runNsUpdate(ctx context.Context, s *session) error {
	name, err := namespaceName(s.arg(0))
	if err != nil {
		return err
	}
	var o client.NamespaceChange
	for flag, to := range map[string]**bool{"readonly": &o.ReadOnly, "shared": &o.Shared} {
		if s.flags.IsSet(flag) {
			*to = new(s.flags.Bool(flag))
		}
	}
	o.Options, o.Secrets = mountProperties(s)
	if o.ReadOnly == nil && o.Shared == nil && len(o.Options) == 0 {
		return usagef("no change is given: use --readonly, --shared, --secret or --attribute")
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	if err := c.UpdateNamespace(ctx, name, o); err != nil {
		return err
	}
	return s.sayf("Update the namespace: %s\n", s.name(name))
}

func nsDeleteVerb() verb {
	return verb{
		name: "delete", args: "[--discard] <namespace>",
		summary:  "delete a namespace; the files stay in the under file system",
		about:    aboutPending,
		flags:    discardFlag,
		examples: []string{"goosefs ns delete data"},
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			name, c, err := namespaceOf(s)
			if err != nil {
				return err
			}
			if s.flags.Bool("discard") { // not of a mount that is no namespace
				if _, err := c.StatNamespace(ctx, name); err != nil {
					return err
				}
			}
			if err := removeMount(ctx, s, c, "/"+name, func() error { return c.DeleteNamespace(ctx, name) }); err != nil {
				return err
			}
			return s.sayf("Delete the namespace: %s\n", s.name(name))
		},
	}
}

func nsStatVerb() verb {
	return verb{
		name: "stat", args: "<namespace>",
		summary:  "print the attributes and policies of a namespace",
		examples: []string{"goosefs ns stat data"},
		flags:    onlyJSON,
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			name, c, err := namespaceOf(s)
			if err != nil {
				return err
			}
			n, err := c.StatNamespace(ctx, name)
			if err != nil {
				return err
			}
			if s.wantsJSON() {
				return s.json(jsonOfNamespace(n))
			}
			return s.printf("%s\n", s.name(namespaceText(n)))
		},
	}
}

// namespaceText prints all of a namespace in GooseFS's order.
func namespaceText(n client.Namespace) string {
	var parts []string
	for _, f := range []struct {
		name  string
		value any
	}{
		{"name", n.Name},
		{"path", n.Dir.Path},
		{"ttlTime", ttlMillis(n)},
		{"ttlAction", n.Action},
		{"ufsPath", secrets.MaskURI(n.Dir.UFSPath)},
		{"creationTimeMs", n.Dir.Created.UnixMilli()},
		{"lastModificationTimeMs", n.Dir.Modified.UnixMilli()},
		{"lastAccessTimeMs", n.Dir.Accessed.UnixMilli()},
		{"persistenceState", n.Dir.Persistence},
		{"mountPoint", n.Dir.MountPoint},
		{"mountId", n.Dir.MountID},
		{"acl", strings.Join(aclTexts(aclOf(n.Dir)), ",")},
		{"defaultAcl", strings.Join(aclTexts(n.Dir.DefaultACL), ",")},
		{"owner", n.Dir.Owner},
		{"group", n.Dir.Group},
		{"mode", n.Dir.Mode},
		{"writePolicy", orDash(n.Write)},
		{"readPolicy", orDash(n.Read)},
	} {
		parts = append(parts, fmt.Sprintf("%s=%v", f.name, f.value))
	}
	return "NamespaceStatus{" + strings.Join(parts, ", ") + "}"
}

// nsListVerb is under both of its names.
func nsListVerb(name string) verb {
	return verb{
		name: name, args: "[-r] [--sort=option] [--timestamp=option]",
		summary: "list the namespaces",
		about: "All mounts directly below / are namespaces, also those of goosefs fs mount. A missing policy is shown as -: " +
			"then the client's configuration decides.",
		examples: []string{"goosefs ns " + name, "goosefs ns " + name + " --sort=creationTime -r"},
		flags: func() []cli.Flag {
			return []cli.Flag{
				jsonFlag(),
				&cli.StringFlag{Name: "sort", Usage: "order by " + strings.Join(slices.Sorted(maps.Keys(nsOrders())), ", "), Value: "name"},
				&cli.StringFlag{Name: "timestamp", Usage: "show " + strings.Join(slices.Sorted(maps.Keys(nsTimes())), ", "), Value: "creationTime"},
				toggle("r", "reverse the order"),
			}
		},
		run: runNsList,
	}
}

// nsOrders are the keys of --sort.
func nsOrders() map[string]func(a, b client.Namespace) int {
	orders := map[string]func(a, b client.Namespace) int{
		"name":    func(a, b client.Namespace) int { return cmp.Compare(a.Name, b.Name) },
		"ufsPath": func(a, b client.Namespace) int { return cmp.Compare(a.Dir.UFSPath, b.Dir.UFSPath) },
		"ttl":     func(a, b client.Namespace) int { return cmp.Compare(a.TTL, b.TTL) },
	}
	for name, of := range nsTimes() {
		orders[name] = func(a, b client.Namespace) int { return of(a.Dir).Compare(of(b.Dir)) }
	}
	return orders
}

// nsTimes are the keys of --timestamp; what it shows is the column's head.
func nsTimes() map[string]func(client.Info) time.Time {
	return map[string]func(client.Info) time.Time{
		"creationTime":         func(i client.Info) time.Time { return i.Created },
		"lastModificationTime": func(i client.Info) time.Time { return i.Modified },
		"lastAccessTime":       func(i client.Info) time.Time { return i.Accessed },
	}
}

func runNsList(ctx context.Context, s *session) error {
	order, err := choose(s, "sort", nsOrders())
	if err != nil {
		return err
	}
	timeOf, err := choose(s, "timestamp", nsTimes())
	if err != nil {
		return err
	}
	clock, err := s.clock()
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	list, err := c.Namespaces(ctx)
	if err != nil {
		return err
	}
	slices.SortStableFunc(list, order)
	if s.flags.Bool("r") {
		slices.Reverse(list)
	}
	if s.wantsJSON() {
		for _, n := range list {
			if err := s.json(jsonOfNamespace(n)); err != nil {
				return err
			}
		}
		return nil
	}
	table := [][]string{{"namespace", "mountPoint", "ufsPath", s.flags.String("timestamp"), "wPolicy", "rPolicy", "TTL", "ttlAction"}}
	for _, n := range list {
		table = append(table, []string{
			s.name(n.Name), s.name(n.Dir.Path), s.name(secrets.MaskURI(n.Dir.UFSPath)), clock(timeOf(n.Dir)),
			orDash(n.Write), orDash(n.Read), strconv.FormatInt(ttlMillis(n), 10), n.Action.String(),
		})
	}
	return s.printColumns(table, []int{15, 17, 29, 28, 13, 12, 6, 0})
}

// ttlMillis is how long files of a namespace live, as GooseFS counts: -1 for ever.
func ttlMillis(n client.Namespace) int64 {
	if n.TTL == 0 {
		return -1
	}
	return n.TTL.Milliseconds()
}
