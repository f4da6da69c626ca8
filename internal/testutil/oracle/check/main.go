// Command check compares a Nexmark query's output with the oracle's result:
//
//	go run ./internal/testutil/oracle/check q5 events out
//
// The arguments are the query, the folder from sabot-bench nexmark-files, and the output folder.
// The exit code is 1 if the results differ.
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
