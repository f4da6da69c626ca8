package main

import (
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/performance"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestNoJobs(t *testing.T) {
	b := open(t, serve(t, bucket{}), 1400, 900, false)
	b.wait("No jobs yet", "s3://acme-streams/jobs")
	b.picture("no-jobs")
}

// Without the token, the page asks for it. A wrong one is refused, and the right one opens the page.
func TestToken(t *testing.T) {
	b := open(t, serve(t, bucket{token: "open sesame", jobs: everyState()}), 1400, 900, false)
	b.wait("This page needs a token")
	b.do(chromedp.SendKeys(chromedp.CSS("input"), "wrong"+kb.Enter))
	b.wait("does not accept this token")
	b.picture("wrong-token")
	b.do(chromedp.SetValue(chromedp.CSS("input"), ""), chromedp.SendKeys(chromedp.CSS("input"), "open sesame"+kb.Enter))
	b.wait("8 jobs")
	b.do(chromedp.Reload())
	b.wait("8 jobs")
}

// While the process restarts, the page says so and keeps the last state. Then it reconnects
// automatically.
func TestRestart(t *testing.T) {
	pages := bucket{jobs: everyState()}.handler()
	listen := func(address string) (*http.Server, string) {
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		s := &http.Server{Handler: pages}
		go s.Serve(l) //nolint:errcheck // it is closed below
		return s, l.Addr().String()
	}
	s, address := listen("127.0.0.1:0")
	b := open(t, "http://"+address+"/#/orders", 1400, 900, false)
	b.wait("It keeps up with its input.")
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	b.wait("No answer", "It keeps up with its input.")
	b.picture("no-answer")
	s, _ = listen(address)
	defer s.Close()
	tier.Wait(t, "the page to reconnect", func() bool {
		return !strings.Contains(eval[string](b, `document.body.innerText`), "No answer")
	})
	b.wait("It keeps up with its input.")
}

// An action needs the control token and a confirmation that describes its effect.
func TestActions(t *testing.T) {
	b := open(t, serve(t, bucket{jobs: everyState(), control: "secret"})+"/#/orders/actions", 1400, 900, false)
	b.wait("Create a savepoint")
	b.do(chromedp.SendKeys(chromedp.CSS("input[name=name]"), "monday"+kb.Enter))
	b.wait(`kept as "monday" until someone removes it`)
	b.do(chromedp.SendKeys(chromedp.CSS("dialog input"), "wrong"+kb.Enter))
	b.wait("this is not the control token")
	b.picture("confirmation")
	b.do(chromedp.SetValue(chromedp.CSS("dialog input"), ""), chromedp.SendKeys(chromedp.CSS("dialog input"), "secret"+kb.Enter))
	b.wait(`is kept as "monday".`)
	if eval[bool](b, `document.querySelector("dialog") !== null`) {
		t.Error("the dialog is still open")
	}
}

// The page can be used without a mouse.
func TestKeyboard(t *testing.T) {
	b := open(t, serve(t, bucket{jobs: everyState()})+"/#/orders", 1400, 900, false)
	b.wait("paid-orders")
	b.do(chromedp.Focus(chromedp.CSS("button.operator.source")), chromedp.KeyEvent(kb.Enter))
	b.wait("Columns of its output")
	b.do(chromedp.Sleep(1100 * time.Millisecond)) // the next reply must not take the focus away
	if focus := eval[string](b, `document.activeElement.className`); !strings.Contains(focus, "operator") {
		t.Errorf("the focus moved to %q", focus)
	}
	b.do(chromedp.KeyEvent(kb.Escape))
	tier.Wait(t, "the details to close", func() bool {
		return eval[bool](b, `document.querySelector(".details") === null`)
	})
}

// A table of 1,000 splits sorts and filters, and only the rows in sight are in the document.
func TestSplits(t *testing.T) {
	b := open(t, serve(t, bucket{jobs: everyState()})+"/#/sessions/partitions", 1400, 900, false)
	b.wait("orders/0")
	b.do(chromedp.SendKeys(chromedp.CSS("input[type=search]"), "orders/99"))
	b.wait("11 of 1,000", "orders/999")
	for _, order := range []string{"Split ↑", "Split ↓"} {
		b.do(chromedp.Click(chromedp.CSS("th:first-child button")))
		b.wait(order)
	}
	if first := eval[string](b, `document.querySelector(".long td").innerText`); first != "orders/999" {
		t.Errorf("the first row is %q, want the last split", first)
	}
	if n := eval[int](b, `document.querySelectorAll(".long tbody tr").length`); n > 40 {
		t.Errorf("%d rows are in the document", n)
	}
}

// A key is looked up, and its address finds the same row again.
func TestLookup(t *testing.T) {
	b := open(t, serve(t, bucket{jobs: everyState()})+"/#/orders/state?table=paid-orders/left", 1400, 900, false)
	b.wait("Look up")
	b.do(chromedp.SendKeys(chromedp.CSS(".lookup input"), "o-8800713"+kb.Enter))
	b.wait("1 row at checkpoint 812", "porto-1")
	b.do(chromedp.Reload())
	b.wait("1 row at checkpoint 812", "porto-1")
}

// The browser needs less than a second to show the numbers. The test measures CPU time, which is
// independent of background load.
func TestFirstPaint(t *testing.T) {
	b := open(t, "about:blank", 1400, 900, false)
	if _, err := chromedp.Call(b.ctx, performance.Enable, performance.EnableParams{}); err != nil {
		t.Fatal(err)
	}
	b.do(chromedp.Navigate(serve(t, bucket{jobs: everyState()}) + "/#/sessions"))
	b.wait("Bottleneck")
	r, err := chromedp.Call(b.ctx, performance.GetMetrics, cdp.Empty{})
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(r.Metrics, func(m *performance.Metric) bool { return m.Name == "ProcessTime" })
	if i < 0 || r.Metrics[i].Value <= 0 || r.Metrics[i].Value >= 1 {
		t.Errorf("the browser has needed this time until the numbers appeared, want less than a second: %+v", r.Metrics)
	}
}
