package sabottest_test

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sabottest"
)

type address struct {
	Country string `json:"country"`
}

type lineItem struct {
	SKU      string `json:"sku"`
	Quantity int    `json:"quantity"`
}

type nestedOrder struct {
	ID       *int64 `json:"orderId"`
	Customer struct {
		Address address `json:"address"`
	} `json:"customer"`
	Items []lineItem `json:"lineItems"`
}

const ordersJSON = `
{"orderId":1,"customer":{"name":"a","address":{"country":"US"}},"lineItems":[{"sku":"tea","quantity":2},{"sku":"cup","quantity":1}]}
{"orderId":2,"customer":{"address":{"country":"CA"}},"lineItems":[{"sku":"tea","quantity":1,"gift":true}]}
{"orderId":3,"customer":{"address":{"country":"US"}},"lineItems":[]}
{"orderId":4,"customer":{"address":{"country":"US"}},"lineItems":null}
{"orderId":5,"customer":{"address":{"country":"US"}},"lineItems":[{"sku":"tea","quantity":5}]}
`

func TestNestedOrders(t *testing.T) {
	path, parquet := filepath.Join(t.TempDir(), "in.jsonl"), t.TempDir()
	if err := os.WriteFile(path, []byte(ordersJSON), 0o600); err != nil {
		t.Fatal(err)
	}
	convert := func(like any) error {
		job := sabot.NewJob("convert")
		job.Source("in", file.Source{URL: path, Like: like}).Sink("out", file.Sink{URL: parquet, Format: file.Parquet})
		_, err := run.Run(t.Context(), job, run.Options{Store: mem.New()})
		return err
	}
	type typo struct{ Customer struct{ Adress *address } }
	if err := convert(typo{}); err == nil || !strings.Contains(err.Error(), `(did you mean "address"?)`) {
		t.Errorf("a misspelled field gave %v", err)
	}
	if err := convert(nil); err != nil {
		t.Fatal(err)
	}
	type sale struct {
		address
		lineItem
	}
	type total struct {
		Country, SKU string
		Quantity     int
	}
	for _, source := range []file.Source{{URL: path}, {URL: path, Like: nestedOrder{}}, {URL: parquet}} {
		sabottest.Run(t, func() *sabot.Job {
			job := sabot.NewJob("orders")
			sabot.FlatMap(job.Source("orders", source), "items", func(o nestedOrder, emit func(sale)) error {
				for _, item := range o.Items {
					emit(sale{o.Customer.Address, item})
				}
				if o.ID == nil {
					return errors.New("no ID")
				}
				return nil
			}).KeyBy("country", "sku").Aggregate("sold", sabot.Sum("quantity").As("quantity")).Final("final").
				Sink("out", sabottest.Sink[total]())
			return job
		}, func(h *sabottest.Harness) {
			sabottest.Want(h, "out", total{"CA", "tea", 1}, total{"US", "cup", 1}, total{"US", "tea", 7})
		})
	}
}

func TestNestedKeysStateAndLookups(t *testing.T) {
	type cart struct {
		To    address
		Items []lineItem
	}
	type totals struct {
		To    address
		BySKU map[string]int
		Note  any
	}
	type place struct{ To address }
	type carriers struct{ Carriers []string }
	type result struct {
		To       address
		BySKU    map[string]int
		Note     json.RawMessage
		Carriers []string
	}
	job := func() *sabot.Job {
		job := sabot.NewJob("carts")
		table := sabot.LookupFunc(func(_ context.Context, keys []place, found func(place, carriers)) error {
			for _, k := range keys {
				found(k, carriers{[]string{k.To.Country + " post"}})
			}
			return nil
		}, sabot.Calls{})
		sabot.Process(job.Source("carts", sabottest.Source[cart]()).KeyBy("to"), "totals",
			func(p *sabot.Proc[address, cart, totals]) {
				state := sabot.NewValue[map[string]int](p, "by_sku")
				p.OnRow(func(c cart) error {
					sums := map[string]int{}
					before, _ := state.Get()
					maps.Copy(sums, before)
					for _, item := range c.Items {
						sums[item.SKU] += item.Quantity
					}
					state.Put(sums)
					p.Emit(totals{p.Key(), sums, []int{len(c.Items)}})
					return nil
				})
			}).Lookup("carriers", table, sabot.On("to", "to")).Sink("out", sabottest.Sink[result]())
		return job
	}
	us, ca := address{"US"}, address{"CA"}
	sabottest.CrashEverywhere(t, job, func(h *sabottest.Harness) {
		sabottest.Feed(h, "carts", cart{us, []lineItem{{"tea", 2}, {"cup", 1}}}, cart{To: ca}, cart{us, []lineItem{{"tea", 5}}})
		sabottest.Want(h, "out",
			result{us, map[string]int{"tea": 2, "cup": 1}, []byte("[2]"), []string{"US post"}},
			result{ca, map[string]int{}, []byte("[0]"), []string{"CA post"}},
			result{us, map[string]int{"tea": 7, "cup": 1}, []byte("[1]"), []string{"US post"}})
	})
}
