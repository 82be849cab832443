package node

import (
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func TestExpiryIsAnnouncedDailyAndThenRaisesAnAlarm(t *testing.T) {
	expires := time.Date(2030, 1, 20, 12, 30, 0, 0, time.UTC)
	certificates := []adminapi.Certificate{
		{For: "clients", Expires: expires}, {For: "nodes", Expires: expires.AddDate(1, 0, 0)},
	}
	var out strings.Builder
	logger := slog.New(slog.NewTextHandler(&out, nil))
	var log expiryLog
	for hour := -20 * 24; hour < 36; hour++ {
		now := expires.Add(time.Duration(hour)*time.Hour + time.Minute)
		log.report(logger, expires, now)
		if alarms := expiryAlarms(certificates, now); (len(alarms) == 1) != (hour >= 0) {
			t.Fatalf("%d hours after the expiry: alarms %q", hour, alarms)
		}
	}
	levels := regexp.MustCompile(`WARN|ERROR`).FindAllString(out.String(), -1)
	want := append(slices.Repeat([]string{"WARN"}, adminapi.DefaultCertDays), "ERROR", "ERROR")
	if !slices.Equal(levels, want) {
		t.Errorf("want a line each day about the certificate for clients, got:\n%s", &out)
	}
}
