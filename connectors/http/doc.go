// Package http receives rows from POST requests, such as webhooks, and sends rows as POST requests.
//
//	job.Source("orders", http.Source{Listen: ":8080", Path: "/orders", Like: order{}})
//	totals.Sink("totals", http.Sink{URL: "https://example.com/totals"})
//
// Requests cannot be replayed, so the [Source] uses group commit: it acknowledges a request only
// after a checkpoint has committed the rows. The sender must retry after status 503 or a lost
// connection. Retries are deduplicated by idempotency key, as in Stripe's API. The hashes of recent
// keys are part of the source's position, so they commit atomically with the rows.
//
// On AWS Lambda the source does not listen. It reads the messages of the invocation's event.
//
// The [Sink] delivers at least once, and a retried request keeps its Idempotency-Key.
package http
