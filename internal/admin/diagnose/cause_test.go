package diagnose

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func TestCauseMasksNumbersAndIDs(t *testing.T) {
	for description, want := range map[string]string{
		"order-48003 costs 1,299.50 EUR":                      "order-* costs * EUR",
		"no row abcdefab-cdef-abcd-efab-cdefabcdef12, a3f9c0": "no row *, *",
		"10.0.0.7:5432 timed out at 2030-01-02T15:04:05.1Z":   "* timed out at *",
		"com.acme.v2.StockException: ann.lee@example.org.":    "com.acme.*.StockException: *.",
		"HTTP 503 for order 404":                              "HTTP 503 for order *",
		"Request 17 failed with status code 400":              "Request * failed with status code 400",
		"row 5: deadlock (SQLSTATE 40P01)":                    "row *: deadlock (SQLSTATE 40P01)",
		"订单123失败":                                             "订单*失败",
		"card declined":                                       "card declined",
	} {
		if got := Cause(description); got != want || !HasCause(description, want) {
			t.Errorf("%s became %s, want %s", description, got, want)
		}
	}
	if !HasCause("HTTP 503", "HTTP *") || HasCause("HTTP 400 for 7", "HTTP 503 for *") {
		t.Error("a status code must match itself and *, and no other")
	}
	if HasCause("order 6 failed", "order 5 failed") || HasCause("order x failed", "order * failed") {
		t.Error("another description matches")
	}
}

func TestOneBugIsOneGroup(t *testing.T) {
	g := grouper{index: map[adminapi.Death]int{}}
	for i := range 28 {
		g.add(adminapi.Death{Description: fmt.Sprintf("order %d not found", i)})
		g.add(adminapi.Death{Description: "timed out after 30 s"})
	}
	want := []adminapi.DeadLetterGroup{
		{Death: adminapi.Death{Description: "order * not found"}, Messages: 28, Example: "order 0 not found"},
		{Death: adminapi.Death{Description: "timed out after 30 s"}, Messages: 28, Example: "timed out after 30 s"},
	}
	if fmt.Sprint(g.all) != fmt.Sprint(want) {
		t.Errorf("got %v, want %v", g.all, want)
	}
}
