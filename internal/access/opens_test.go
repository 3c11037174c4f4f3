package access

import "testing"

func TestOpens(t *testing.T) {
	const (
		block  = `{"blocked":["stolen"]}`
		closed = `{"default_none":true}`
		blog   = `{"rules":{"blog-1":{"write":{"databases":[1]}}}}`
		blogs  = `{"rules":{"blog-*":{"write":{"databases":[2]}}}}`
	)
	for _, test := range []struct {
		own, other string
		want       bool
	}{
		{block, closed, true},
		{block, blog, true},
		{block, "", true},
		{block, block, false},
		{block, `{"rules":{"shop":{"all":true}}}`, false},
		{blog, block, true},
		{blog, blog, false},
		{blog, blogs, true},
		{blogs, blog, false},
		{`{"blocked":["blog*"]}`, blogs, false},
		{closed, blog, false},
		{closed, "", false},
	} {
		own, err := decode([]byte(test.own))
		if err != nil {
			t.Fatal(err)
		}
		if got := own.Opens([]byte(test.other)); got != test.want {
			t.Errorf("Opens(%s, %s) = %v", test.own, test.other, got)
		}
	}
}
