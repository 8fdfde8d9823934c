// Package browser has Chromium use the console of a real cluster.
package browser

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

var shots = flag.String("shots", "", "write screenshots of each page to this folder: light, dark and narrow")

// tab is a headless Chromium with one tab. Any error or warning in its console fails the test.
type tab struct {
	t   *testing.T
	ctx context.Context

	mu       sync.Mutex
	messages []chromedp.ConsoleMessage
	dead     []string // URLs of consoles whose master was killed: the browser reports each request to them
}

func newTab(t *testing.T) *tab {
	if testing.Short() {
		t.Skip("it runs a browser")
	}
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip(err)
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.DisableGPU, chromedp.WindowSize(wide, high),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("no-proxy-server", true), chromedp.Flag("hide-scrollbars", true))
	if os.Geteuid() == 0 { // Chromium does not start as root otherwise
		options = append(options, chromedp.NoSandbox)
	}
	ctx, stop := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, closeTab := chromedp.NewContext(ctx)
	b := &tab{t: t, ctx: ctx}
	must(t, chromedp.Do(ctx))
	messages := chromedp.Console(ctx)
	var listening sync.WaitGroup
	listening.Go(func() {
		for m, err := range messages {
			if err != nil {
				return
			}
			b.hear(m)
		}
	})
	t.Cleanup(func() {
		closeTab()
		stop()
		listening.Wait()
		for _, m := range b.messages {
			t.Errorf("in the browser's console: %s (%s)", m, m.URL)
		}
	})
	return b
}

func (b *tab) hear(m chromedp.ConsoleMessage) {
	b.mu.Lock()
	defer b.mu.Unlock()
	unreached := strings.Contains(m.Text, "net::ERR_") && slices.ContainsFunc(b.dead, func(url string) bool { return strings.HasPrefix(m.URL, url) })
	if m.Type != chromedp.ConsoleDebug && m.Type != chromedp.ConsoleInfo && !unreached {
		b.messages = append(b.messages, m)
	}
}

func (b *tab) expectDeath(url string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dead = append(b.dead, url)
}

func (b *tab) do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	must(b.t, chromedp.Do(ctx, actions...))
}

func (b *tab) open(url string) {
	b.t.Helper()
	b.do(chromedp.Navigate(url))
}

// script is JavaScript with values in place of its %s. It may use $(selector), and text(selector) for what a person sees there.
func script(format string, values ...any) string {
	for i, v := range values {
		literal, _ := json.Marshal(v)
		values[i] = literal
	}
	return `{const $ = s => document.querySelector(s), text = s => $(s)?.checkVisibility() ? $(s).innerText.replaceAll("\u00a0", " ") : "";` + fmt.Sprintf(format, values...) + "}"
}

func try[T any](b *tab, js string) (T, error) {
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	return chromedp.Run(ctx, chromedp.Evaluate[T](js))
}

func evaluate[T any](b *tab, js string) T {
	b.t.Helper()
	v, err := try[T](b, js)
	must(b.t, err)
	return v
}

// await waits until a page is loaded of which a condition is true. It never reloads.
func (b *tab) await(condition string, values ...any) {
	b.t.Helper()
	js := script(`document.readyState == "complete" && !!(`+condition+`)`, values...)
	eventually(b.t, func() error { return b.check(js) })
}

func (b *tab) check(condition string) error {
	if holds, err := try[bool](b, condition); !holds { // an error comes from a page that is being left, too
		return pageError{b, condition, err}
	}
	return nil
}

// pageError looks at the page only when it is printed.
type pageError struct {
	b         *tab
	condition string
	err       error
}

func (e pageError) Error() string {
	page, _ := try[string](e.b, `location.href + "\n" + document.body.innerText.slice(0, 2000)`)
	return fmt.Sprintf("it is not true that %s (%v) of %s", e.condition, e.err, page)
}

// sees waits until an element shows all of the texts.
func (b *tab) sees(selector string, texts ...string) {
	b.t.Helper()
	b.await(`%s.every(t => text(%s).includes(t))`, texts, selector)
}

// press focuses a link or a button, presses Enter, and waits for the next page.
func (b *tab) press(selector string) {
	b.t.Helper()
	focus := script(`const e = $(%s); window.left && e && window.pressed !== e && (e.focus(), window.pressed = e, true) || false`, selector)
	b.await(`$(%s) && (window.left = true)`, selector)
	eventually(b.t, func() error {
		if again, _ := try[bool](b, focus); again { // on a slow machine an election can take the element away for a moment
			b.do(chromedp.KeyEvent("\r"))
		}
		return b.check(script(`document.readyState == "complete" && !window.left`))
	})
}

// awaitUpdate waits until the script has updated the page, which takes a stray attribute away.
func (b *tab) awaitUpdate() {
	b.t.Helper()
	b.await(`document.body.dataset.stray = "1"`)
	b.await(`!document.body.dataset.stray`)
}

// Sizes of the window, in pixels.
const wide, narrow, high = 1280, 390, 800

// look checks that the page fits a narrow window, and takes its screenshots.
func (b *tab) look(name string) {
	b.t.Helper()
	b.do(chromedp.EmulateViewport(narrow, high))
	if width := evaluate[int](b, `document.documentElement.scrollWidth`); width > narrow {
		b.t.Errorf("%s is %d pixels wide in a window of %d", name, width, narrow)
	}
	b.shoot(name+"-narrow", "light")
	b.do(chromedp.EmulateViewport(wide, high))
	b.shoot(name+"-dark", "dark")
	b.shoot(name+"-light", "light")
}

func (b *tab) scheme(name string) {
	b.t.Helper()
	_, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: name}}})
	must(b.t, err)
}

func (b *tab) shoot(name, scheme string) {
	b.t.Helper()
	if *shots == "" {
		return
	}
	b.scheme(scheme)
	action := chromedp.FullScreenshot(100)
	if evaluate[int](b, `document.documentElement.scrollHeight`) > 3*high {
		action = chromedp.CaptureScreenshot()
	}
	png, err := chromedp.Run(b.ctx, action)
	must(b.t, err)
	must(b.t, os.WriteFile(filepath.Join(*shots, name+".png"), png, 0o644))
}
