package main

import (
	"os"

	"github.com/distcache/distcache/cmd/internal/config"
)

func main() { os.Exit(config.Main(program, run)) }
