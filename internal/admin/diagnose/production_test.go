package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// reports holds the answers of a cluster. The embedded Setup and Inspection are those of its last node.
type reports struct {
	adminapi.Cluster
	*adminapi.Setup
	*adminapi.Inspection
	nodes []adminapi.Resources
}

func goodReports() *reports {
	r := &reports{Cluster: adminapi.Cluster{Level: command.Level, BackupAge: new(60.0)}}
	end := time.Now().AddDate(1, 0, 0)
	chain := selfSigned()
	for id := uint64(1); id <= 3; id++ {
		name := fmt.Sprint("mq", id)
		r.Members = append(r.Members,
			adminapi.Member{Node: id, Name: name, Role: "voter", Up: true, Peer: name + ":5673", AMQPS: name + ":5671"})
		r.Setup = &adminapi.Setup{
			MachineMemory: 2 << 30, SyncSeconds: 0.002,
			Certificates: []adminapi.Certificate{{For: "nodes", Expires: end}, {For: "clients", Expires: end}},
		}
		r.Inspection = &adminapi.Inspection{CAs: []adminapi.TrustedCA{{For: "ldap-ca", Expires: end}}, Chain: chain}
		r.nodes = append(r.nodes, adminapi.Resources{
			Node: id, MemoryLimit: 1536 << 20, Setup: r.Setup, Inspection: r.Inspection, Connected: []uint64{1, 2, 3},
		})
	}
	return r
}

func (r *reports) check(skip ...string) adminapi.Finding {
	p := Production{MaxBackupAge: time.Hour, MaxSync: 50 * time.Millisecond, CertDays: 14, Skip: skip}
	return p.survey(r.Cluster, r.nodes).judge()
}

func TestProductionCheckFindsEachMistakeAlone(t *testing.T) {
	for _, c := range []struct {
		part, advice string
		plant        func(*reports)
	}{
		{"voters", "add nodes", func(r *reports) { r.Members = r.Members[:1] }},
		{"voters", "add nodes", func(r *reports) { r.Members[2].Role = adminapi.RoleStandby }},
		{"voters", "mq3 is down or behind", func(r *reports) { r.nodes[2].Behind = true }},
		{"voters", "mq2 and mq3 cannot reach", func(r *reports) { r.nodes[2].Connected = []uint64{1} }},
		{"certificates", "cannot connect to mq3", func(r *reports) { r.Chain = selfSigned() }},
		{"addresses", "set advertise-tls", func(r *reports) { r.Unadvertised = []string{"advertise-tls"} }},
		{"addresses", "set listen-tls", func(r *reports) { r.Members[2].AMQPS = "localhost:5671" }},
		{"addresses", "mq1 and mq3 both", func(r *reports) { r.Members[2].AMQPS = r.Members[0].AMQPS }},
		{"certificates", "tls-cert", func(r *reports) { r.Certificates = r.Certificates[:1] }},
		{"certificates", "cluster init", func(r *reports) { r.Certificates = r.Certificates[1:] }},
		{"certificates", "renew", func(r *reports) { r.Certificates[0].Expires = time.Now().AddDate(0, 0, 13) }},
		{"certificates", "add that name", func(r *reports) { r.UncertifiedHost = "mq3" }},
		{"security", "dev: remove", func(r *reports) { r.Insecure = []string{"dev"} }},
		{"clocks", "mq3: check NTP", func(r *reports) { r.ClockAlarms = []string{"check NTP"} }},
		{"memory", "1152MiB or less", func(r *reports) { r.MachineMemory = 1536 << 20 }},
		{"memory", "the same", func(r *reports) { r.nodes[2].MemoryLimit = 512 << 20 }},
		{"disks", "SSD", func(r *reports) { r.SyncSeconds = 0.051 }},
		{"backup", "schedule", func(r *reports) { r.BackupAge = nil }},
		{"backup", "1h0m1s old", func(r *reports) { r.BackupAge = new(3601.0) }},
		{"backup", "finalize", func(r *reports) { r.Level = command.Level5 }},
		{"voters", "undrain", func(r *reports) { r.nodes[0].Drained, r.nodes[1].Drained = true, true }},
		{"certificates", "for ldap-ca", func(r *reports) { r.CAs[0].Expires = time.Now().AddDate(0, 0, 13) }},
		{"disks", "tmpfs", func(r *reports) { r.DataInMemory = true }},
		{"restart", "mq3: wrong key", func(r *reports) { r.StartFaults = []string{"wrong key"} }},
		{"alarms", "mq3: free space", func(r *reports) { r.OtherAlarms = []string{"free space"} }},
	} {
		r := goodReports()
		c.plant(r)
		f := r.check()
		bad := slices.DeleteFunc(f.Parts, func(p adminapi.FindingPart) bool { return p.Status == adminapi.CheckOK })
		if f.Status != adminapi.CheckCritical || len(bad) != 1 || !strings.Contains(bad[0].Text, c.advice) {
			t.Errorf("want %q, got %s: %v", c.advice, f.Status, bad)
		}
		if f := r.check(c.part); f.Status != adminapi.CheckOK {
			t.Errorf("without the part %s: %v", c.part, f)
		}
	}
}

func TestProductionCheckDoesNotPassANodeThatReportsNothing(t *testing.T) {
	r := goodReports()
	r.nodes[1].Inspection = nil // as from an older release
	if f := r.check(); f.Status != adminapi.CheckUnknown {
		t.Errorf("%v", f)
	}
}

func TestProductionCheckSaysWhatItCannotKnowWithoutFailing(t *testing.T) {
	for want, plant := range map[string]func(*reports){
		"not checked: restart": func(r *reports) { r.Pending = []string{"ldap-url"} },
		"correct this first":   func(r *reports) { r.Forming = "mq3 has another cluster secret" },
		"still needs the CA CN=old for ldap-ca": func(r *reports) {
			r.CAs = append(r.CAs, adminapi.TrustedCA{
				For: "ldap-ca", Subject: "CN=old", Expires: time.Now(), MaybeUnused: true,
			})
		},
	} {
		r := goodReports()
		plant(r)
		if f := r.check("voters"); f.Status != adminapi.CheckOK || !strings.Contains(fmt.Sprint(f.Text, f.Parts), want) {
			t.Errorf("want %q, got %v", want, f)
		}
	}
}
