package main

import (
	"fmt"

	"github.com/mattn/go-isatty"
)

func main() { fmt.Println("migrated, terminal:", isatty.IsTerminal(0)) }
