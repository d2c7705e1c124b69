package console

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/need"
)

const (
	answerMax  = 60 * time.Second // of the browser; a busy machine takes its time
	pressesMax = 10               // of an element that moves
)

// browser is a headless Chromium, driven by its DevTools protocol over two pipes: JSON with a zero
// byte behind each message.
type browser struct {
	t   *testing.T
	cmd *exec.Cmd
	out io.Writer

	mu       sync.Mutex
	next     int
	waiting  map[int]chan message
	page     string   // id of the session with the one page that there is
	problems []string // exceptions of scripts, and what the browser refused to load or run
}

type message struct {
	ID     int             `json:"id,omitempty"`
	Method string          `json:"method,omitempty"`
	Params json.RawMessage `json:"params,omitempty"`
	Result json.RawMessage `json:"result,omitempty"`
	Error  *struct {
		Message string `json:"message"`
	} `json:"error,omitempty"`
	Session string `json:"sessionId,omitempty"`
}

// open starts a browser, or skips the test where there is none.
func open(t *testing.T) *browser {
	t.Helper()
	program := ""
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			program = path
			break
		}
	}
	if program == "" {
		need.Missing(t, "chromium is not installed")
	}
	ours, theirs, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	commands, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	b := &browser{t: t, out: out, waiting: map[int]chan message{}}
	b.cmd = exec.Command(program, "--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
		"--hide-scrollbars",
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-extensions",
		"--allow-pre-commit-input",                                                  // or the first click on a new page may be lost
		"--disable-renderer-backgrounding", "--disable-background-timer-throttling", // nobody sees the page
		"--host-resolver-rules=MAP * ~NOTFOUND , EXCLUDE localhost , EXCLUDE 127.0.0.1", // it asks nobody but the node
		"--remote-debugging-pipe", "--user-data-dir="+t.TempDir(), "about:blank")
	b.cmd.ExtraFiles = []*os.File{commands, theirs}
	if err := b.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	commands.Close()
	theirs.Close()
	responded := make(chan struct{})
	go func() {
		defer close(responded)
		b.listen(ours)
	}()
	t.Cleanup(func() {
		b.send("", "Browser.close", nil)
		out.Close()
		<-responded
		if err := b.cmd.Wait(); err != nil {
			t.Logf("the browser ended with %v", err)
		}
		ours.Close()
	})
	b.attach()
	return b
}

func (b *browser) attach() {
	b.t.Helper()
	var target struct{ TargetID string }
	b.call("", "Target.createTarget", map[string]any{"url": "about:blank"}, &target)
	var session struct{ SessionID string }
	b.call("", "Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &session)
	b.page = session.SessionID
	for _, domain := range []string{"Runtime", "Log", "Page"} {
		b.do(domain+".enable", nil)
	}
}

func (b *browser) listen(in io.Reader) {
	lines := bufio.NewReader(in)
	for {
		line, err := lines.ReadBytes(0)
		if err != nil {
			return
		}
		var m message
		if err := json.Unmarshal(line[:len(line)-1], &m); err != nil {
			return
		}
		b.mu.Lock()
		if answer := b.waiting[m.ID]; answer != nil {
			delete(b.waiting, m.ID)
			answer <- m
		}
		if m.Method == "Runtime.exceptionThrown" || m.Method == "Log.entryAdded" &&
			!strings.Contains(string(m.Params), "Failed to load resource") {
			b.problems = append(b.problems, string(m.Params))
		}
		b.mu.Unlock()
	}
}

func (b *browser) send(session, method string, params any) (chan message, error) {
	raw, err := json.Marshal(params)
	if err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.next++
	answer := make(chan message, 1)
	b.waiting[b.next] = answer
	line, err := json.Marshal(message{ID: b.next, Method: method, Params: raw, Session: session})
	if err == nil {
		_, err = b.out.Write(append(line, 0))
	}
	return answer, err
}

func (b *browser) call(session, method string, params, result any) {
	b.t.Helper()
	if params == nil {
		params = map[string]any{}
	}
	answer, err := b.send(session, method, params)
	if err == nil {
		select {
		case m := <-answer:
			if m.Error != nil {
				err = errors.New(m.Error.Message)
			} else if result != nil {
				err = json.Unmarshal(m.Result, result)
			}
		case <-time.After(answerMax):
			err = errors.New("no answer")
		}
	}
	if err != nil {
		b.t.Fatalf("%s: %v", method, err)
	}
}

func (b *browser) do(method string, params any) {
	b.t.Helper()
	b.call(b.page, method, params, nil)
}

// eval runs an expression in the page, waits for it if it is a promise, and returns its value.
func (b *browser) eval(expression string) any {
	b.t.Helper()
	var r struct {
		Result           struct{ Value any }
		ExceptionDetails *struct {
			Text      string
			Exception struct{ Description string }
		}
	}
	b.call(b.page, "Runtime.evaluate", map[string]any{"expression": expression, "awaitPromise": true, "returnByValue": true}, &r)
	if e := r.ExceptionDetails; e != nil {
		b.t.Fatalf("%.200s: %s %s", expression, e.Text, e.Exception.Description)
	}
	return r.Result.Value
}

// until waits for an expression to hold. The page looks again whenever it is drawn.
func (b *browser) until(expression string) {
	b.t.Helper()
	ok := b.eval(fmt.Sprintf(`new Promise(done => {
		const end = performance.now() + 40000;
		const look = () => {
			let holds = false;
			try { holds = %s; } catch {}
			if (holds || performance.now() > end) done(!!holds); else setTimeout(look, 30);
		};
		look();
	})`, expression))
	if ok != true {
		b.screenshot("failed")
		b.t.Fatalf("%s does not come true; the page says\n%.3000s", expression, b.eval("document.body.innerText"))
	}
}

// sees waits for a text on the page.
func (b *browser) sees(text string) {
	b.t.Helper()
	quoted, _ := json.Marshal(text) // a string can always be written
	b.until(fmt.Sprintf("document.body.innerText.replace(/\\s+/g, ' ').includes(%s)", quoted))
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
	b.do("Page.navigate", map[string]any{"url": url})
}

// resize sets the width of the page, as on a screen or a phone. It waits for the next frame, since
// the page sees the width only then.
func (b *browser) resize(width int, dark bool) {
	b.t.Helper()
	b.do("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false})
	scheme := "light"
	if dark {
		scheme = "dark"
	}
	b.do("Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{{"name": "prefers-color-scheme", "value": scheme}}})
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
		at, _ := b.eval(fmt.Sprintf(`(() => { const e = %s; e.scrollIntoView({block: 'center'}); const r = e.getBoundingClientRect(); `+
			`return [r.x + r.width / 2, r.y + r.height / 2]; })()`, expression)).([]any)
		if len(at) != 2 {
			b.t.Fatalf("%s has no place", expression)
		}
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

func (b *browser) mouse(kind string, x, y any) {
	b.t.Helper()
	b.do("Input.dispatchMouseEvent", map[string]any{"type": kind, "x": x, "y": y, "button": "left", "clickCount": 1})
}

// link is the expression for a link or button with that text.
func link(text string) string {
	quoted, _ := json.Marshal(text) // a string can always be written
	return fmt.Sprintf("[...document.querySelectorAll('a, button')].find(e => e.offsetParent && e.innerText.trim().startsWith(%s))", quoted)
}

// press types keys one after the other: characters, or names such as Enter.
func (b *browser) press(keys ...string) {
	b.t.Helper()
	codes := map[string]int{"Enter": 13, "Tab": 9, "Escape": 27}
	for _, key := range keys {
		down := map[string]any{"type": "keyDown", "key": key, "windowsVirtualKeyCode": codes[key]}
		switch {
		case key == "Enter":
			down["text"] = "\r"
		case len(key) == 1:
			down["text"] = key
		}
		b.do("Input.dispatchKeyEvent", down)
		b.do("Input.dispatchKeyEvent", map[string]any{"type": "keyUp", "key": key, "windowsVirtualKeyCode": codes[key]})
	}
}

func (b *browser) write(text string) {
	b.t.Helper()
	b.do("Input.insertText", map[string]any{"text": text})
}

// screenshot saves a picture of the whole page where CONSOLE_PICTURES says, so that people can look
// at it.
func (b *browser) screenshot(name string) {
	b.t.Helper()
	dir := os.Getenv("CONSOLE_PICTURES")
	if dir == "" {
		return
	}
	var picture struct{ Data string }
	b.call(b.page, "Page.captureScreenshot", map[string]any{"captureBeyondViewport": true}, &picture)
	raw, err := base64.StdEncoding.DecodeString(picture.Data)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, name+".png"), raw, 0o644)
	}
	if err != nil {
		b.t.Error(err)
	}
}

// checkPage fails if a script failed, if the browser refused something, or if the page does not fit
// or cannot be read.
func (b *browser) checkPage(where string) {
	b.t.Helper()
	b.mu.Lock()
	for _, trouble := range b.problems {
		b.t.Errorf("%s: %.600s", where, trouble)
	}
	b.problems = nil
	b.mu.Unlock()
	findLayoutProblems, _ := b.eval(findLayoutProblems).([]any)
	for _, f := range findLayoutProblems {
		b.t.Errorf("%s: %v", where, f)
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
		for (const text of e.closest('table, .names') ? [...e.childNodes].filter(n => n.nodeType === 3) : []) {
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
