package program

// docs/write/go.md: package main
