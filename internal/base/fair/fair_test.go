package fair

import (
	"net"
	"testing"
)

func TestTake(t *testing.T) {
	var s Conns[int]
	if _, ok := s.Take(); ok || s.Len() != 0 {
		t.Error("the zero value is not empty")
	}
	at := func(ip string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(ip), Port: 1} }
	for i, ip := range []string{"10.0.0.1", "10.0.0.2", "::ffff:10.0.0.2", "2001:db8::1", "2001:db8::2", "2001:db8::3",
		"2001:db8:0:1::1"} {
		s.Add(i, at(ip))
	}
	s.Add(7, &net.UnixAddr{})
	s.Add(3, at("2001:db8::1")) // adding connection 3 again makes it the newest
	s.Remove(6)
	s.Remove(6)
	if got, _ := s.Take(); got != 4 {
		t.Errorf("evicted %d, want 4, the oldest connection of the network that has three", got)
	}
	s.Remove(5)
	if got, _ := s.Take(); got != 1 {
		t.Errorf("evicted %d, want 1, the older connection of the address that has two", got)
	}
	for range 4 {
		s.Take()
	}
	if s.Len() != 0 || len(s.bySource) != 0 {
		t.Errorf("got %v after evicting all connections, want an empty set", s)
	}
}
