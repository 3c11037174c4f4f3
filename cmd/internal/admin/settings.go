package admin

import (
	"context"
	"net/http"

	"github.com/distcache/distcache/cmd/internal/config"
)

// SettingsPath is the route of [Settings]. Like a profile, it needs no request body and no quorum.
const SettingsPath = "/v1/settings"

// Settings lists the settings with which a node or a proxy is running. All others have their defaults.
type Settings struct {
	Settings []config.Setting `json:"settings"`
}

// HandleSettings registers the route that returns the result of current. It needs the role admin.
func HandleSettings(mux interface{ Handle(string, http.Handler) }, current func() []config.Setting) {
	mux.Handle("POST "+SettingsPath, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if e := authorize(r); e != nil { // A proxy's server checks no roles.
			respondError(w, e)
			return
		}
		respond(w, Settings{current()})
	}))
}

// Settings returns the settings of the node or proxy.
func (c *Client) Settings(ctx context.Context) (s Settings, err error) {
	err = c.call(ctx, http.MethodPost, SettingsPath, nil, &s)
	return s, err
}
