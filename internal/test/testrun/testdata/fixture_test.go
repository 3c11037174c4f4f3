package fixture

import (
	"fmt"
	"os"
	"testing"
)

func TestPasses(t *testing.T)       { t.Log("noise") }
func TestSkips(t *testing.T)        { t.Skip("noise") }
func TestSkipsSubtest(t *testing.T) { t.Run("large", func(t *testing.T) { t.Skip("noise") }) }
func TestPrints(t *testing.T)       { fmt.Println("WARNING\n    its details") }
func TestFails(t *testing.T)        { t.Error("wrong result") }

func TestExits(t *testing.T) {
	t.Log("last words")
	os.Exit(1)
}
