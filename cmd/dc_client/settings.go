package main

import (
	"slices"

	"github.com/distcache/distcache/cmd/internal/config"
)

// runningSettings returns the settings in use: those of the start, with the servers of the latest reload.
func (s *service) runningSettings() []config.Setting {
	settings := slices.Clone(s.opts.settings)
	if reloaded := s.reloaded.Load(); reloaded != nil {
		settings[indexOfServers(settings)] = reloaded.settings[indexOfServers(reloaded.settings)]
	}
	return settings
}

// indexOfServers returns the position of -server, which is a required setting.
func indexOfServers(settings []config.Setting) int {
	return slices.IndexFunc(settings, func(s config.Setting) bool { return s.Name == "server" })
}
