package realclock

// smokeTests lists, by package, the quick tests that may wait on the real clock. They show that the programs work with
// real sockets, signals and processes. Each must pass although "make stress" pauses it for seconds at any moment.
var smokeTests = map[string][]string{
	"cmd/dc_client":              {"TestEndsWithInheritedConnection"},
	"cmd/dc_server":              {"TestDaemonOfAnotherUser", "TestDurableServer", "TestExitsWithInheritedConnection"},
	"cmd/internal/config":        {"TestHangup"},
	"cmd/internal/daemon":        {"TestDetachedDaemon", "TestDropPrivileges", "TestSystemdNotifications"},
	"cmd/internal/test/delaynet": {"TestRelay"},
	"internal/base/rawconn":      {"TestConn", "TestOwnedBy", "TestPeerClosed", "TestSocketOptions"},
	"internal/test/syscallfault": {"TestCallsAreListed", "TestFaultsAndPowerCuts"},
	"wire":                       {"TestRealSockets"},
	"wire/sessiond":              {"TestOverUDP"},
}
