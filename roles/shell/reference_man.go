package shell

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"
)

// manual is a page for the program, and one for each of its commands, by name.
func manual(app *cli.App) map[string]string {
	program := page{}
	program.head("goosefs", app.Usage)
	program.section("SYNOPSIS", app.UsageText)
	program.macro("SH", "COMMANDS")
	pages := map[string]string{}
	var others []string
	for _, c := range visible(app.Commands) {
		name := "goosefs-" + c.Name
		program.item("goosefs "+c.Name, c.Usage)
		others = append(others, name+"(1)")
		p := page{}
		p.head(name, c.Usage)
		p.command("goosefs "+c.Name, c, "SH")
		p.section("SEE ALSO", "goosefs(1)")
		pages[name] = p.String()
	}
	program.section("FILES", "/etc/goosefs/goosefs-site.properties: the configuration. goosefs getConf prints it.")
	program.section("SEE ALSO", strings.Join(others, ", "))
	pages["goosefs"] = program.String()
	return pages
}

// page is a manual page in the language of man(7).
type page struct{ strings.Builder }

func (p *page) macro(name string, arguments ...string) {
	p.WriteString("." + name)
	for _, a := range arguments {
		fmt.Fprintf(p, ` "%s"`, strings.ReplaceAll(escape(a), `"`, `\(dq`))
	}
	p.WriteString("\n")
}

// head begins the page of a command. whatis and apropos read its second section.
func (p *page) head(name, usage string) {
	p.macro("TH", strings.ToUpper(name), "1", "", "goosefs", "GooseFS")
	p.macro("SH", "NAME")
	fmt.Fprintf(p, "%s \\- %s\n", escape(name), escape(usage))
}

func (p *page) section(title, text string) {
	if text != "" {
		p.macro("SH", title)
		p.text(text)
	}
}

// item is a line of a list, and what it means.
func (p *page) item(name, meaning string) {
	p.macro("TP")
	fmt.Fprintf(p, "\\fB%s\\fR\n", escape(name))
	p.text(meaning)
}

// command describes a command and those below it. title is the macro of its headings.
func (p *page) command(path string, c *cli.Command, title string) {
	if len(c.Subcommands) > 0 {
		for _, sub := range visible(c.Subcommands) {
			p.command(path+" "+sub.Name, sub, "SS")
		}
		return
	}
	if title == "SH" {
		p.macro("SH", "SYNOPSIS")
	} else {
		p.macro("SH", path)
		p.text(c.Usage)
		p.macro("PP")
	}
	p.text(c.UsageText)
	if c.Description != "" {
		if title == "SH" {
			p.macro("SH", "DESCRIPTION")
		} else {
			p.macro("PP")
		}
		p.text(c.Description)
	}
	if flags := flagsOf(c); len(flags) > 0 {
		if title == "SH" {
			p.macro("SH", "OPTIONS")
		}
		for _, f := range flags {
			p.item(f.name, f.usage)
		}
	}
}

// text keeps the lines of a help text as they are.
func (p *page) text(text string) {
	p.macro("nf")
	for _, line := range strings.Split(strings.TrimRight(text, "\n"), "\n") {
		p.WriteString(escape(line) + "\n")
	}
	p.macro("fi")
}

// escape makes text that roff prints as it is.
func escape(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "^", `\(ha`, "~", `\(ti`).Replace(text)
	if strings.HasPrefix(text, ".") {
		text = `\&` + text
	}
	return text
}
