package serve

import (
	"net"
	"testing"

	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestRefusedConnectionIsASymptom(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, err := New(Config{MaxMessage: 1, Open: func(*Conn) Session { return nil }, Limits: Limits{MaxConns: 1}})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		tracker := symptom.NewTracker()
		s.TrackSymptoms(tracker, symptom.Redis)
		results := make(chan error, 2)
		for range 2 {
			client, server := net.Pipe()
			defer client.Close()
			go func() { results <- s.ServeConn(server) }()
		}
		if err := <-results; err != ErrMaxConns {
			t.Fatalf("the second connection ended with %v", err)
		}
		if got := tracker.List(); len(got) != 1 || got[0].Cause != symptom.ConnectionLimit || got[0].Limit != 1 {
			t.Errorf("the symptoms are %q", got)
		}
	})
}
