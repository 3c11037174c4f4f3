package main

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestSettings(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		serveHandler(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, `{"settings": [{"name": "listen", "values": [":1", ":2"], "source": "a.conf:3"},
			{"name": "data", "values": ["\u001b"], "source": "$DC_SERVER_DATA"}]}`)
		})
		expectTable(t, "settings", "SETTING SOURCE VALUE", "listen a.conf:3 :1,:2", "data $DC_SERVER_DATA \ufffd")
	})
}
