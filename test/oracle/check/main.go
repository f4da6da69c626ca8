// Command check compares the published result of a Nexmark query with the expected one:
//
//	go run ./test/oracle/check q5 events out
//
// Events is the folder that sabot nexmark generate has written, and out that of the result. The exit
// code is 1 if they differ.
package main

import (
	"fmt"
	"os"

	"github.com/sabot-stream/sabot/internal/testutil/oracle/nexmark"
)

func main() {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: check QUERY EVENTS OUTPUT")
		os.Exit(2)
	}
	difference, err := nexmark.Check(os.Args[1], os.Args[2], os.Args[3])
	switch {
	case err != nil:
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	case difference != "":
		fmt.Println(difference)
		os.Exit(1)
	}
	fmt.Println("equal")
}
