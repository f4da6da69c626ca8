// Command follow serves a web page that follows the totals of one customer. It passes a subscription
// on as server-sent events.
//
//	sabot run examples/follow/shop.sql --sql 127.0.0.1:5433
//	go run ./examples/follow
//
// A real application must take the customer from its login, and not from the address.
package main

import (
	"fmt"
	"log"
	"net/http"

	"github.com/jackc/pgx/v5"
)

// The browser reconnects by itself, and each subscription begins with the current row.
const page = `<!doctype html><title>Totals</title><h1 id="totals"></h1>
<script>
new EventSource("events" + location.search).onmessage = e => totals.textContent = e.data
</script>`

func main() {
	log.Print("open http://127.0.0.1:8000/?customer=7")
	log.Fatal(http.ListenAndServe("127.0.0.1:8000", handler("postgres://app@127.0.0.1:5433/shop")))
}

func handler(sabotURL string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, page) })
	mux.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		err := follow(w, r, sabotURL)
		if r.Context().Err() == nil {
			log.Print(err)
		}
	})
	return mux
}

// follow sends an event for each commit, until the browser leaves.
func follow(w http.ResponseWriter, r *http.Request, sabotURL string) error {
	ctx := r.Context()
	conn, err := pgx.Connect(ctx, sabotURL)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	rows, err := conn.Query(ctx, "SUBSCRIBE SELECT orders, coalesce(cents, 0) FROM totals WHERE customer = $1",
		r.FormValue("customer"))
	if err != nil {
		return err
	}
	var op string
	var orders, cents *int64 // null in a commit
	text := "no orders"
	_, err = pgx.ForEachRow(rows, []any{nil, &op, &orders, &cents}, func() error {
		switch op {
		case "delete":
			text = "no orders"
		case "insert":
			text = fmt.Sprintf("%d orders, %d cents", *orders, *cents)
		case "commit":
			fmt.Fprintf(w, "data: %s\n\n", text)
			return http.NewResponseController(w).Flush()
		}
		return nil
	})
	return err
}
