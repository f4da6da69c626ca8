// Package web tests the API behind the web page against running jobs. Module test/web/page tests
// the page itself, in a browser.
package web
