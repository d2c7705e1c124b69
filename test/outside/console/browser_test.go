package console

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

const (
	actionTimeout = time.Minute
	pressesMax    = 10 // of an element that moves
)

// browser is one tab of a headless Chromium. Its methods fail the test on an error.
type browser struct {
	t   *testing.T
	tab context.Context

	mu          sync.Mutex
	problems    []string // exceptions of scripts, and what the browser refused to load or run
	lostScripts []string // why scripts did not arrive, since the last load began
}

func mustFindBrowser(t *testing.T) (program string) {
	t.Helper()
	programs := slices.DeleteFunc([]string{"chromium", "chromium-browser", "google-chrome"}, func(name string) bool {
		_, err := exec.LookPath(name)
		return err != nil
	})
	if len(programs) == 0 {
		need.Missing(t, "chromium is not installed")
	}
	return programs[0]
}

// open starts a browser that can reach only this machine.
func open(t *testing.T) *browser {
	t.Helper()
	allocator, stop := chromedp.NewExecAllocator(context.Background(), append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(mustFindBrowser(t)), chromedp.DisableGPU, chromedp.WSURLReadTimeout(actionTimeout),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("ignore-certificate-errors", true), // the authorities are the tests'
		chromedp.Flag("allow-pre-commit-input", true),    // or the first click on a new page may be lost
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND , EXCLUDE localhost , EXCLUDE 127.0.0.1 , EXCLUDE "+farHost))...)
	t.Cleanup(stop)
	b := &browser{t: t}
	b.tab, stop = chromedp.NewContext(allocator, chromedp.WithListener(b.recordProblem))
	t.Cleanup(stop)
	if err := chromedp.Do(b.tab); err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *browser) recordProblem(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		details, _ := json.Marshal(e.ExceptionDetails) // it arrived as JSON
		b.problems = append(b.problems, string(details))
	case *log.EventEntryAdded:
		if !strings.Contains(e.Entry.Text, "Failed to load resource") {
			b.problems = append(b.problems, e.Entry.Text)
		} else if strings.Contains(e.Entry.Text, "net::") && strings.HasSuffix(e.Entry.URL, ".js") {
			b.lostScripts = append(b.lostScripts, e.Entry.Text)
		}
	}
}

// takeProblems returns the problems since the last call.
func (b *browser) takeProblems() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	problems := b.problems
	b.problems = nil
	return problems
}

func run[T any](b *browser, action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.tab, actionTimeout)
	defer cancel()
	result, err := chromedp.Run(ctx, action)
	if err != nil {
		b.t.Fatal(err)
	}
	return result
}

// call sends a command of the DevTools protocol.
func call[P, R any](b *browser, command cdp.Command[P, R], params P) R {
	b.t.Helper()
	return run(b, func(ctx context.Context, _ *chromedp.Target) (R, error) { return chromedp.Call(ctx, command, params) })
}

// eval runs an expression in the page, waits for it if it is a promise, and returns its value.
func (b *browser) eval(expression string) any {
	b.t.Helper()
	return run(b, chromedp.Evaluate[any](expression, chromedp.EvalAwaitPromise))
}

// until waits for an expression to hold. The page looks again whenever it is drawn.
func (b *browser) until(expression string) {
	b.t.Helper()
	ok := b.eval(fmt.Sprintf(`new Promise(done => {
		const end = performance.now() + 40000;
		const look = () => {
			let holds = false;
			try { holds = %s; } catch {}
			if (holds || performance.now() > end) done(!!holds); else setTimeout(look, 10);
		};
		look();
	})`, expression))
	if ok != true {
		b.screenshot("failed")
		b.t.Fatalf("%s does not come true; the browser reports %q, and the page says\n%.3000s", expression, b.takeProblems(),
			b.eval("document.body.innerText"))
	}
}

// sees waits for a text on the page.
func (b *browser) sees(text string) {
	b.t.Helper()
	b.until(has(text))
}

// lacks fails if a text is on the page.
func (b *browser) lacks(text string) {
	b.t.Helper()
	b.awaitDrawn()
	if page := fmt.Sprint(b.eval("document.body.innerText")); strings.Contains(page, text) {
		b.t.Errorf("the page shows %q:\n%.3000s", text, page)
	}
}

func (b *browser) visit(url string) {
	b.t.Helper()
	call(b, page.Navigate, page.NavigateParams{URL: url})
}

// resize sets the width of the page, as on a screen or a phone. It waits for the next frame, since
// the page sees the width only then.
func (b *browser) resize(width int, dark bool) {
	b.t.Helper()
	run(b, chromedp.EmulateViewport(int64(width), 800))
	scheme := "light"
	if dark {
		scheme = "dark"
	}
	features := []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}
	call(b, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: features})
	b.until(fmt.Sprintf("innerWidth === %d", width))
	b.eval("new Promise(requestAnimationFrame)")
}

// awaitDrawn waits until the page shows what it asked for.
func (b *browser) awaitDrawn() {
	b.t.Helper()
	b.until("!document.querySelector('[aria-busy=true]')")
}

// click presses the mouse on the middle of an element, which an expression returns.
func (b *browser) click(expression string) {
	b.t.Helper()
	b.awaitDrawn()
	b.until("!!(" + expression + ")")
	b.clickWhile(expression, "0")
}

// clickWhile evaluates happens between the press and the release. If new content moves the element
// after its position was read, something else is pressed. Then the mouse is released over nothing,
// and the element is pressed again.
func (b *browser) clickWhile(expression, happens string) {
	b.t.Helper()
	for range pressesMax {
		at := run(b, chromedp.Evaluate[[2]float64](`(() => { const e = `+expression+`; e.scrollIntoView({block: 'center'}); `+
			`const r = e.getBoundingClientRect(); return [r.x + r.width / 2, r.y + r.height / 2]; })()`))
		b.mouse("mousePressed", at[0], at[1])
		if b.eval(fmt.Sprintf("!!%s?.contains(document.elementFromPoint(%v, %v))", expression, at[0], at[1])) == true {
			b.eval(happens)
			b.mouse("mouseReleased", at[0], at[1])
			return
		}
		b.mouse("mouseReleased", 0, 0)
	}
	b.t.Fatalf("%s is covered, or does not stand still", expression)
}

func (b *browser) mouse(kind input.DispatchMouseEventType, x, y float64) {
	b.t.Helper()
	run(b, chromedp.MouseEvent(kind, x, y, chromedp.ButtonLeft, chromedp.ClickCount(1)))
}

// redraws runs act, and waits until the page has replaced the screen.
func (b *browser) redraws(act func()) {
	b.t.Helper()
	b.awaitDrawn()
	b.eval("void (window.previous = document.querySelector('main > *'))")
	act()
	b.until("!previous?.isConnected && !document.querySelector('[aria-busy=true]')")
}

// follow clicks the link with that text, and waits for the next screen.
func (b *browser) follow(text string) {
	b.t.Helper()
	b.redraws(func() { b.click(link(text)) })
}

// navigate opens a URL in a new document, and returns why any of its scripts did not arrive.
func (b *browser) navigate(url string) (lostScripts []string) {
	b.t.Helper()
	run(b, chromedp.Navigate("about:blank"))
	run(b, chromedp.Navigate(url))
	b.eval("true") // the browser's log entries precede its reply
	b.mu.Lock()
	defer b.mu.Unlock()
	lostScripts, b.lostScripts = b.lostScripts, nil
	return lostScripts
}

// load opens a URL in a new document, and waits for its first screen. It reloads once if a script
// was lost: Chromium aborts its requests when the machine's interfaces or its own certificate
// verifier change.
func (b *browser) load(url string) {
	b.t.Helper()
	if lost := b.navigate(url); lost != nil {
		b.t.Logf("reloading %s after %q", url, lost)
		if lost = b.navigate(url); lost != nil {
			b.t.Fatalf("%s loses its scripts again: %q", url, lost)
		}
	}
	b.until("document.querySelector('main').className && !document.querySelector('[aria-busy=true]')")
}

// search types into the field for finding keys.
func (b *browser) search(text string) {
	b.t.Helper()
	b.redraws(func() {
		b.eval("document.getElementById('find').focus(), document.getElementById('find').select()")
		b.write(text)
		b.press(kb.Enter)
	})
}

// refreshUntil is until for a screen that refreshes itself. It does not wait for the page's timer:
// the page also refreshes when its tab becomes visible.
func (b *browser) refreshUntil(expression string) {
	b.t.Helper()
	b.until(fmt.Sprintf("(%s) || !document.querySelector('[aria-busy=true]') && performance.now() > (window.due ?? 0) && "+
		"(window.due = performance.now() + 250, !document.dispatchEvent(new Event('visibilitychange')))", expression))
}

// has is the expression for whether a text is on the page.
func has(text string) string {
	quoted, _ := json.Marshal(text) // a string can always be written
	return fmt.Sprintf("document.body.innerText.replace(/\\s+/g, ' ').includes(%s)", quoted)
}

// want fails unless an expression has that value.
func (b *browser) want(expression string, want any) {
	b.t.Helper()
	if got := b.eval(expression); got != want {
		b.t.Errorf("%s = %.1000q, want %.1000q", expression, fmt.Sprint(got), fmt.Sprint(want))
	}
}

// copied clicks a button, and returns what it has put into the clipboard.
func (b *browser) copied(button string) string {
	b.t.Helper()
	b.eval(`window.isCopied = false, new MutationObserver(([change]) => { isCopied ||= change.target.innerText === 'Copied'; })
		.observe(` + link(button) + `, { childList: true })`)
	b.click(link(button))
	b.until("isCopied")
	b.eval(`window.pasted = null, document.getElementById('find').focus(),
		addEventListener('paste', e => { pasted = e.clipboardData.getData('text/plain'); e.preventDefault(); }, { once: true })`)
	call(b, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "keyDown", Commands: []string{"paste"}})
	b.until("pasted !== null")
	return fmt.Sprint(b.eval("pasted"))
}

// downloads clicks Download, and fails unless the browser saves these bytes, under the revision
// that the button names.
func (b *browser) downloads(want string) {
	b.t.Helper()
	dir := b.t.TempDir()
	call(b, cdpbrowser.SetDownloadBehavior, cdpbrowser.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: dir})
	b.click(link("Download"))
	revision := fmt.Sprint(b.eval(link("Download revision") + `.innerText.replace(/\D/g, '')`))
	process.Eventually(b.t, func() error {
		files, _ := filepath.Glob(filepath.Join(dir, "value-"+revision+".*")) // the pattern is valid
		if len(files) != 1 {
			return fmt.Errorf("the files of revision %s are %q", revision, files)
		}
		got, err := os.ReadFile(files[0])
		if err == nil && string(got) != want {
			return fmt.Errorf("the file has %d bytes, want %d: %.100q", len(got), len(want), got)
		}
		return err
	})
}

// link is the expression for a link or button with that text.
func link(text string) string {
	quoted, _ := json.Marshal(text) // a string can always be written
	return fmt.Sprintf("[...document.querySelectorAll('a, button')].find(e => e.offsetParent && e.innerText.trim().startsWith(%s))", quoted)
}

// press types keys one after the other: characters, or constants of package kb. It does not use
// chromedp.KeyEvent, which inserts the character even if the page has cancelled the key.
func (b *browser) press(keys ...string) {
	b.t.Helper()
	for _, r := range strings.Join(keys, "") {
		key := kb.Keys[r]
		event := input.DispatchKeyEventParams{Type: "keyDown", Key: key.Key, Text: key.Text, WindowsVirtualKeyCode: key.Windows}
		call(b, input.DispatchKeyEvent, event)
		event.Type, event.Text = "keyUp", ""
		call(b, input.DispatchKeyEvent, event)
	}
}

func (b *browser) write(text string) {
	b.t.Helper()
	call(b, input.InsertText, input.InsertTextParams{Text: text})
}

// screenshot saves a picture of the whole page where CONSOLE_PICTURES says, so that people can look
// at it.
func (b *browser) screenshot(name string) {
	b.t.Helper()
	dir := os.Getenv("CONSOLE_PICTURES")
	if dir == "" {
		return
	}
	if err := os.WriteFile(filepath.Join(dir, name+".png"), run(b, chromedp.FullScreenshot(100)), 0o644); err != nil {
		b.t.Error(err)
	}
}

// checkPage fails if a script failed, if the browser refused something, or if the page does not fit
// or cannot be read.
func (b *browser) checkPage(where string) {
	b.t.Helper()
	layout := run(b, chromedp.Evaluate[[]string](findLayoutProblems))
	for _, problem := range append(b.takeProblems(), layout...) {
		b.t.Errorf("%s: %.600s", where, problem)
	}
}

// findLayoutProblems lists texts with less contrast than 4.5 to 1, edges of controls with less than
// 3 to 1, what is wider than the window, and short words of tables and lists that are broken.
const findLayoutProblems = `(() => {
	const found = new Set();
	const rgb = text => (text.match(/[\d.]+/g) ?? [0, 0, 0, 0]).map(Number);
	const light = ([r, g, b]) => { const f = c => (c /= 255) <= .04045 ? c / 12.92 : ((c + .055) / 1.055) ** 2.4; return .2126 * f(r) + .7152 * f(g) + .0722 * f(b); };
	const contrast = (a, b) => { const [x, y] = [light(a), light(b)].sort((p, q) => q - p); return (x + .05) / (y + .05); };
	const behind = e => { for (; e; e = e.parentElement) { const c = rgb(getComputedStyle(e).backgroundColor); if (c[3] !== 0) return c; } return [255, 255, 255]; };
	if (document.documentElement.scrollWidth > innerWidth) found.add('the page is ' + document.documentElement.scrollWidth + ' wide in ' + innerWidth);
	for (const e of document.querySelectorAll('body *')) {
		const box = e.getBoundingClientRect();
		if (!box.width || !e.checkVisibility() || e.closest('pre')) continue;
		const name = e.tagName + '.' + (e.className.baseVal ?? e.className) + ' "' + e.textContent.slice(0, 40) + '"';
		if (box.right > innerWidth + 1 || box.left < -1) found.add(name + ' goes from ' + box.left + ' to ' + box.right);
		const style = getComputedStyle(e);
		if ([...e.childNodes].some(n => n.nodeType === 3 && n.data.trim())) {
			const c = contrast(rgb(e instanceof SVGElement ? style.fill : style.color), behind(e));
			if (c < 4.5) found.add(name + ' has a contrast of ' + c.toFixed(2));
		}
		for (const text of e.closest('table, .names, .help') ? [...e.childNodes].filter(n => n.nodeType === 3) : []) {
			for (const word of text.data.matchAll(/(?<!\S)[\w:.]{2,16}(?!\S)/g)) {
				const range = new Range();
				range.setStart(text, word.index);
				range.setEnd(text, word.index + word[0].length);
				if (new Set([...range.getClientRects()].filter(r => r.width).map(r => r.top)).size > 1) found.add(name + ' breaks within ' + word[0]);
			}
		}
		if (e.matches('input:not([type=checkbox]), select, button') && contrast(rgb(style.borderTopColor), behind(e.parentElement)) < 3) found.add(name + ' has a faint edge');
	}
	return [...found].slice(0, 20);
})()`
