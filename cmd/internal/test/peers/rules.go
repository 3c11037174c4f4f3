package main

import (
	"context"
	"fmt"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/access"
)

// clientName is the name under which access rules apply to the benchmark's workers. The servers assign it with
// -listener-name.
const clientName = "bench"

// setRules gives the cluster the given number of access rules, as "dc_admin access" does. One of them restricts the
// workers to sessions and two databases. Clients without a rule may do nothing, so every request fails unless the
// servers apply that rule.
func (c *contestant) setRules(ctx context.Context, count int) error {
	rule := access.Rule{Write: access.Grant{Sessions: true, Databases: []int{0, benchmarkDB}}}
	requests := []admin.AccessRequest{{Do: "allow", Name: clientName, Rule: rule}, {Do: "default", Name: "none"}}
	for i := 1; i < count; i++ {
		requests = append(requests, admin.AccessRequest{Do: "allow", Name: fmt.Sprintf("app%d-*", i), Rule: rule})
	}
	return c.changeAccess(ctx, requests)
}

func (c *contestant) changeAccess(ctx context.Context, requests []admin.AccessRequest) error {
	node := c.cluster[0].Admin()
	defer node.Close()
	for _, request := range requests {
		if _, err := node.Access(ctx, request); err != nil {
			return fmt.Errorf("setting the access rules: %w", err)
		}
	}
	return nil
}
