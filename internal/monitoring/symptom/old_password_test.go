package symptom

import (
	"strings"
	"testing"
)

func TestEachNameWithAnOldPasswordHasItsOwnWarning(t *testing.T) {
	blog := Symptom{Cause: OldPassword, Client: "blog at a local process"}
	shop := Symptom{Cause: OldPassword, Client: "shop at 10.0.0.1"}
	node, proxy := NewTracker(), NewTracker()
	proxy.SetConditions(OldPassword, []Symptom{shop, blog})
	send(node, 1, "web1", EncodeReport(proxy.List(), Validity{}))
	got := node.Warnings()[KindOldPassword]
	if len(got) != 2 || !strings.Contains(got[0], blog.Client) || !strings.Contains(got[1], shop.Client) {
		t.Errorf("the warnings are %q, want one per name", got)
	}
	proxy.SetConditions(OldPassword, nil)
	wantList(t, proxy)
}
