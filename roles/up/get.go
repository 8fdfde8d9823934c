package up

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"
	"go.yaml.in/yaml/v3"
)

// GetCommand is `goosefs get`.
func GetCommand() *cli.Command {
	return &cli.Command{
		Name:      "get",
		Usage:     "show the pods, the runtime or the dataset of a cluster that `goosefs up` runs",
		UsageText: "goosefs get pod|goosefsruntime|dataset [NAME] [--dir DIR] [-o wide|json|yaml]",
		Description: "Examples:\n" +
			"  goosefs get pod\n" +
			"  goosefs get pod hbase-master-0 -o wide\n" +
			"  goosefs get dataset -o json",
		Flags: []cli.Flag{
			dirFlag(),
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "wide, json or yaml"},
		},
		SkipFlagParsing: true, // options may stand behind the names, as with kubectl
		Action: func(c *cli.Context) error {
			q, err := parseQuery(c.Args().Slice())
			if err != nil {
				return exit(err)
			}
			if q.help {
				return cli.ShowSubcommandHelp(c)
			}
			return exit(runGet(c.Context, q, c.App.Writer, c.App.ErrWriter))
		},
	}
}

// query is what `goosefs get` is asked.
type query struct {
	dir, output, kind string
	names             []string
	help              bool
}

// parseQuery reads options and names in any order; KIND/NAME is a name too.
func parseQuery(args []string) (query, error) {
	q := query{dir: defaultDir}
	options := map[string]*string{"dir": &q.dir, "output": &q.output, "o": &q.output}
	var words []string
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		if !strings.HasPrefix(arg, "-") || arg == "-" {
			words = append(words, arg)
			continue
		}
		name, value, given := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if name == "h" || name == "help" {
			return query{help: true}, nil
		}
		if short, ok := strings.CutPrefix(name, "o"); ok && !given && slices.Contains(outputs(), short) {
			name, value, given = "o", short, true // -ojson
		}
		into, ok := options[name]
		if !ok {
			return q, usageError(fmt.Sprintf("get: unknown option %s; there are --dir and -o", arg))
		}
		if !given {
			if len(args) == 0 {
				return q, usageError(fmt.Sprintf("get: %s: a value is missing", arg))
			}
			value, args = args[0], args[1:]
		}
		*into = value
	}
	if q.output != "" && !slices.Contains(outputs(), q.output) {
		return q, usageError(fmt.Sprintf("get: -o %s: write %s", q.output, strings.Join(outputs(), ", ")))
	}
	if len(words) == 0 {
		return q, usageError("get: say what: pod, goosefsruntime or dataset")
	}
	kind, name, ok := strings.Cut(words[0], "/")
	q.kind, q.names = kind, words[1:]
	if ok {
		q.names = append([]string{name}, q.names...)
	}
	return q, nil
}

func outputs() []string { return []string{"wide", "json", "yaml"} }

// runGet prints what q asks for.
func runGet(ctx context.Context, q query, out, errs io.Writer) error {
	k, err := findKind(q.kind)
	if err != nil {
		return err
	}
	l, err := newLayout(q.dir, "")
	if err != nil {
		return err
	}
	r, err := loadRecord(l.record())
	if err != nil {
		return err
	}
	if err := runs(r, l); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	v := look(ctx, *r)
	if k.masters {
		fs, err := dial(r.Masters, r.Hosts, 3*time.Second) // an election takes one or two
		if err != nil {
			return err
		}
		defer fs.Close()
		if v.ask(ctx, fs); v.problem != nil {
			fmt.Fprintf(errs, "warning: no master answers: %v\n", v.problem)
		}
	}
	if !r.Up.alive() {
		fmt.Fprintf(errs, "warning: nobody looks after these pods, as `goosefs up` is gone; `goosefs down --dir %s` ends them\n", short(l.Dir))
	}
	return k.print(v, q, out)
}

// runs returns an error with the remedy when there is nothing to be seen.
func runs(r *Record, l layout) error {
	switch {
	case r == nil:
		return fmt.Errorf("no cluster in %s; start one with `goosefs up --dir %s`", short(l.Dir), short(l.Dir))
	case r.Up.alive() || slices.ContainsFunc(r.Pods, func(p PodRecord) bool { return p.Process.alive() }):
		return nil
	case r.Stopped != nil:
		return fmt.Errorf("the cluster in %s was stopped %s ago; start it with `goosefs up --dir %s`", short(l.Dir), formatAge(time.Since(*r.Stopped)), short(l.Dir))
	}
	return fmt.Errorf("the cluster in %s is not running; start it with `goosefs up --dir %s`", short(l.Dir), short(l.Dir))
}

// print writes the rows that q asks for, in the form it asks for.
func (k kind) print(v view, q query, out io.Writer) error {
	rows := k.rows(v)
	if len(q.names) > 0 {
		var picked []row
		for _, name := range q.names {
			i := slices.IndexFunc(rows, func(r row) bool { return r.name == name })
			if i < 0 {
				return k.notFound(name)
			}
			picked = append(picked, rows[i])
		}
		rows = picked
	}
	switch q.output {
	case "json", "yaml":
		return printObjects(rows, len(q.names) == 1, q.output, out)
	}
	header := k.header
	var cells [][]string
	for _, r := range rows {
		if q.output == "wide" {
			cells = append(cells, slices.Concat(r.cells, r.wide))
		} else {
			cells = append(cells, r.cells)
		}
	}
	if q.output == "wide" {
		header = slices.Concat(k.header, k.wide)
	}
	return writeTable(out, header, cells)
}

// printObjects prints one object as itself, several as a list.
func printObjects(rows []row, single bool, format string, out io.Writer) error {
	var items []object
	for _, r := range rows {
		items = append(items, r.object)
	}
	doc := listOf(items)
	if single {
		doc = items[0]
	}
	if format == "json" {
		e := json.NewEncoder(out)
		e.SetIndent("", "    ")
		return e.Encode(doc)
	}
	e := yaml.NewEncoder(out)
	e.SetIndent(2)
	if err := e.Encode(doc); err != nil {
		return err
	}
	return e.Close()
}

// kind is something that `goosefs get` shows.
type kind struct {
	plural string // as kubectl names it in errors
	group  string // of the API, behind the plural in errors
	names  []string
	header []string
	wide   []string
	rows   func(view) []row

	masters bool // they are asked for it
}

// row is one line of a table, and the same thing as an object.
type row struct {
	name   string
	cells  []string
	wide   []string // further cells of -o wide
	object object
}

// kinds lists all of them.
func kinds() []kind {
	return []kind{
		{
			plural: "pods", names: []string{"pod", "pods", "po"},
			header: []string{"NAME", "READY", "STATUS", "RESTARTS", "AGE"}, wide: []string{"IP", "PORT", "PID", "LAST EXIT"},
			rows: podRows,
		},
		{
			plural: "goosefsruntimes", group: "data.fluid.io", names: []string{"goosefsruntime", "goosefsruntimes", "goose"},
			header: []string{"NAME", "MASTER PHASE", "WORKER PHASE", "FUSE PHASE", "AGE"},
			wide:   []string{"READY MASTERS", "DESIRED MASTERS", "READY WORKERS", "DESIRED WORKERS", "READY FUSES", "DESIRED FUSES"},
			rows:   runtimeRows, masters: true,
		},
		{
			plural: "datasets", group: "data.fluid.io", names: []string{"dataset", "datasets"},
			header: []string{"NAME", "UFS TOTAL SIZE", "CACHED", "CACHE CAPACITY", "CACHED PERCENTAGE", "PHASE", "AGE"},
			wide:   []string{"TOTAL FILES", "UFS", "MOUNT"},
			rows:   datasetRows, masters: true,
		},
	}
}

// findKind knows a kind by any of its names.
func findKind(name string) (kind, error) {
	var known []string
	for _, k := range kinds() {
		if slices.Contains(k.names, strings.ToLower(name)) {
			return k, nil
		}
		known = append(known, k.names[0])
	}
	return kind{}, usageError(fmt.Sprintf("the server doesn't have a resource type %q; there are: %s", name, strings.Join(known, ", ")))
}

// notFound is kubectl's sentence for a name that does not exist.
func (k kind) notFound(name string) error {
	plural := k.plural
	if k.group != "" {
		plural += "." + k.group
	}
	return serverError(fmt.Sprintf("Error from server (NotFound): %s %q not found", plural, name))
}

// serverError is printed as it is.
type serverError string

func (e serverError) Error() string { return string(e) }

func podRows(v view) []row {
	var rows []row
	pods := slices.SortedFunc(slices.Values(v.record.Pods), func(a, b PodRecord) int { return strings.Compare(a.Name, b.Name) })
	for _, p := range pods {
		ready := "0/1"
		if p.Ready {
			ready = "1/1"
		}
		pid, port, last := "<none>", "<none>", cmp.Or(p.LastExit, "<none>")
		if p.Process != nil {
			pid = strconv.Itoa(p.Process.PID)
		}
		if p.Port != 0 {
			port = strconv.Itoa(p.Port)
		}
		rows = append(rows, row{
			name:   p.Name,
			cells:  []string{p.Name, ready, string(p.Status), strconv.Itoa(p.Restarts), v.age(p.Created)},
			wide:   []string{p.Address, port, pid, last},
			object: podObject(v, p),
		})
	}
	return rows
}

func runtimeRows(v view) []row {
	n := strconv.Itoa
	return []row{{
		name:  v.record.Name,
		cells: []string{v.record.Name, v.masterPhase(), v.workerPhase(), v.fusePhase(), v.age(v.record.Created)},
		wide: []string{
			n(v.readyMasters()), n(v.record.Runtime.Masters), n(v.readyWorkers()), n(v.record.Runtime.Workers), n(v.ready(RoleFuse)), n(v.desiredFuses()),
		},
		object: runtimeObject(v),
	}}
}

func datasetRows(v view) []row {
	return []row{{
		name: v.record.Name,
		cells: []string{
			v.record.Name, v.ufsTotal(), formatSize(v.cached), formatSize(v.capacity), v.cachedPercentage(), v.datasetPhase(), v.age(v.record.Created),
		},
		wide:   []string{strconv.FormatInt(v.record.Dataset.Files, 10), v.sources(), v.paths()},
		object: datasetObject(v),
	}}
}

// writeTable writes rows as kubectl does: three spaces between columns, nothing behind the last.
func writeTable(w io.Writer, header []string, rows [][]string) error {
	var b strings.Builder
	t := tabwriter.NewWriter(&b, 0, 8, 3, ' ', 0)
	for _, row := range append([][]string{header}, rows...) {
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// formatSize writes bytes as the dataset's line has them: 0.00B, 1.92GiB.
func formatSize(n int64) string {
	size, unit := float64(n), 0
	units := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"}
	for size >= 1024 && unit+1 < len(units) {
		size /= 1024
		unit++
	}
	return fmt.Sprintf("%.2f%s", size, units[unit])
}

// formatPercent writes the share of a in b; an empty dataset has nothing cached. What is cached takes a little more on
// disk than it is long, and may be of files that changed since: all of it is 100 %.
func formatPercent(a, b int64) string {
	a = min(a, b)
	if b == 0 {
		return "0.0%"
	}
	return fmt.Sprintf("%.1f%%", 100*float64(a)/float64(b))
}

// formatAge writes a time span as kubectl does: 84s, 4m4s, 15m, 3h5m, 2d3h.
func formatAge(d time.Duration) string {
	s := int(max(d, 0) / time.Second)
	m, h, days := s/60, s/3600, s/86400
	two := func(a int, ua string, b int, ub string) string {
		if b == 0 {
			return fmt.Sprintf("%d%s", a, ua)
		}
		return fmt.Sprintf("%d%s%d%s", a, ua, b, ub)
	}
	switch {
	case s < 120:
		return fmt.Sprintf("%ds", s)
	case m < 10:
		return two(m, "m", s%60, "s")
	case h < 3:
		return fmt.Sprintf("%dm", m)
	case h < 8:
		return two(h, "h", m%60, "m")
	case h < 48:
		return fmt.Sprintf("%dh", h)
	case days < 8:
		return two(days, "d", h%24, "h")
	}
	return fmt.Sprintf("%dd", days)
}

// formatRate writes bytes per time in MB/s, of 10^6 bytes.
func formatRate(n int64, d time.Duration) string {
	if d <= 0 {
		return "-"
	}
	return fmt.Sprintf("%.0f MB/s", float64(n)/1e6/d.Seconds())
}
