// Command page serves the web UI with fake data, including a job in every state. Use it for UI
// development:
//
//	cd test/web/page && go run .
//
// The tests open the same states in Chromium, because HTML alone does not show whether a page can
// be read. The data is fake because states such as a bucket that hangs take long to bring about.
// This is a module of its own, because nothing else needs chromedp.
package main

import (
	"flag"
	"fmt"
	"log"
	"net/http"
)

func main() {
	listen := flag.String("listen", "127.0.0.1:8088", "address to serve the page at")
	token := flag.String("token", "", "token for reading; none by default")
	empty := flag.Bool("empty", false, "serve a bucket without jobs")
	flag.Parse()
	b := bucket{token: *token, control: "control"}
	if !*empty {
		b.jobs = everyState()
	}
	fmt.Printf("http://%s (control token: %s)\n", *listen, b.control)
	log.Fatal(http.ListenAndServe(*listen, b.handler()))
}
