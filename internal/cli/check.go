package cli

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/config"
)

// finding is what a check has found.
type finding struct {
	Check string `json:"check"`
	// Status is OK, CRITICAL or UNKNOWN.
	Status string             `json:"status"`
	Text   string             `json:"text"`
	Values map[string]float64 `json:"values"`
}

// note says how it is, and whether that is bad.
func (f *finding) note(bad bool, format string, args ...any) {
	if f.Text = fmt.Sprintf(format, args...); bad {
		f.Status = "CRITICAL"
	}
}

// errUnknown ends a check that couldn't look.
var errUnknown = errors.New("oncemq: a check could not be run")

func checkCommand() *cobra.Command {
	queue := checker("queue QUEUE", "Check a queue's depth, age and consumers", checkQueue)
	queue.Flags().Uint64("max-depth", 0, "critical above `N` messages (default: no limit)")
	queue.Flags().Duration("max-age", 0, "critical if a message has waited longer than `TIME` (default: no limit)")
	queue.Flags().Uint64("min-consumers", 0, "critical below `N` consumers")
	cert := checker("cert", "Check when the node's certificates expire", ofStatus(checkCert))
	cert.Flags().Uint64("days", 14, "critical if a certificate expires within `N` days")
	disk := checker("disk", "Check the node's free disk space", ofStatus(func(c *call, f *finding, st *admin.Status) {
		r := st.Room
		f.Values["free_bytes"] = float64(r.DiskFree)
		f.note(r.Disk != "ok" || r.DiskFree*100 < r.DiskTotal*c.number("min-free"), "%d of %d MiB are free", r.DiskFree>>20, r.DiskTotal>>20)
	}))
	disk.Flags().Uint64("min-free", 10, "critical below `PERCENT` free")
	return noun("check", "Run health checks for monitoring systems\nExit status: 0 OK, 2 critical, 3 unknown.", queue,
		cert, disk,
		checker("node", "Check that the node is running and has no alarms", checkNode),
		checker("ready", "Check that the node is ready for clients; needs no API token",
			func(c *call, f *finding) error { c.probe(f, "/readyz", "the node is ready"); return nil }),
		checker("cluster", "Check that there is a leader and that all members are up", checkCluster),
		checker("probe", "Check that a message can be stored, read and removed, using the queue "+probeQueue,
			checkProbe))
}

func checker(use, about string, look func(*call, *finding) error) *cobra.Command {
	var wait time.Duration
	c := targeted(local(use, about, func(c *call) (err error) {
		format := c.text("format")
		if !slices.Contains([]string{"text", "nagios", "prometheus", "json"}, format) {
			return config.Fault("format", format, "not a format", "text, nagios, prometheus or json")
		}
		var last atomic.Pointer[finding]
		last.Store(&finding{Text: "no result yet"})
		if wait > 0 {
			defer waiting(c.ErrOrStderr(), func() string { return "the check to pass: " + last.Load().Text })()
		}
		for end := time.Now().Add(wait); ; {
			f := &finding{Check: c.Name(), Status: "OK", Values: map[string]float64{}}
			if c.api, err = clientOf(c.Command); err == nil {
				err = look(c, f)
			}
			if status := admin.StatusOf(err); status == http.StatusNotFound || status >= http.StatusServiceUnavailable {
				f.note(true, "%v", err)
			} else if err != nil {
				f.Status, f.Text = "UNKNOWN", err.Error()
			}
			f.Text = withoutPrefixes(f.Text)
			last.Store(f)
			if f.Status == "OK" || time.Now().After(end) || !rest(c.Context(), pollEvery) {
				return cmp.Or(f.print(c, format), map[string]error{"CRITICAL": errCheck, "UNKNOWN": errUnknown}[f.Status])
			}
		}
	}))
	c.Flags().String("format", "text", "`FORMAT`: text, nagios, prometheus or json")
	c.Flags().DurationVar(&wait, "wait", 0, "retry for up to `TIME` until the check passes")
	return c
}

func (f *finding) print(c *call, format string) error {
	names, text := slices.Sorted(maps.Keys(f.Values)), fmt.Sprintf("%s %s: %s", f.Status, f.Check, harmless(f.Text))
	switch format {
	case "json":
		return json.NewEncoder(c.OutOrStdout()).Encode(f)
	case "nagios":
		text = strings.ReplaceAll(text, "|", "/") + " |"
		for _, name := range names {
			text += " " + name + "=" + strconv.FormatFloat(f.Values[name], 'f', -1, 64)
		}
		text = strings.TrimSuffix(text, " |")
	case "prometheus":
		labels := fmt.Sprintf(`check="%s",of="%s"`, f.Check, strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(strings.Join(c.args, "")))
		series := func(name, help string, v any) string {
			return fmt.Sprintf("# HELP oncemq_check_%s %s\n# TYPE oncemq_check_%[1]s gauge\noncemq_check_%[1]s{%[3]s} %v", name, help, labels, v)
		}
		text = series("status", "0 OK, 2 critical, 3 unknown.",
			map[string]int{"CRITICAL": exitWrong, "UNKNOWN": exitUnknown}[f.Status])
		for _, name := range names {
			text += "\n" + series(name, "Value measured by the check.", f.Values[name])
		}
	}
	return c.say(f, "%s", text)
}

// probe asks for a path of health: a node that doesn't answer is critical.
func (c *call) probe(f *finding, path, good string) bool {
	err := c.get(path, nil)
	if f.Text = good; err != nil {
		f.note(true, "%v", err)
	}
	return err == nil
}

func ofStatus(look func(*call, *finding, *admin.Status)) func(*call, *finding) error {
	return func(c *call, f *finding) error {
		var st admin.Status
		err := c.get(admin.Path("status"), &st)
		if err == nil {
			look(c, f, &st)
		}
		return err
	}
}

func checkNode(c *call, f *finding) error {
	if !c.probe(f, "/livez", "") {
		return nil
	}
	return ofStatus(func(_ *call, f *finding, st *admin.Status) {
		f.Values["alarms"] = float64(len(st.Alarms))
		f.note(len(st.Alarms) > 0 || st.Recovering != "", "node %d, %s, %s: %s", st.Node, st.Role, st.Version, cmp.Or(st.Recovering, strings.Join(st.Alarms, "; "), "no alarm"))
	})(c, f)
}

func checkCert(c *call, f *finding, st *admin.Status) {
	if f.Text = "the node has no certificate"; len(st.Certificates) > 0 {
		first := slices.MinFunc(st.Certificates, func(a, b admin.Certificate) int { return a.Expires.Compare(b.Expires) })
		left := time.Until(first.Expires).Round(time.Second)
		f.Values["left_seconds"] = left.Seconds()
		f.note(left.Hours() < 24*float64(c.number("days")), "the next certificate to expire is for %s, at %s",
			first.For, first.Expires.Local().Format(time.DateTime))
	}
}

func checkCluster(c *call, f *finding) error {
	var cl admin.Cluster
	if err := c.get(admin.Path("cluster"), &cl); err != nil {
		return err
	}
	voting := 0
	for _, m := range cl.Members {
		if m.Up && m.Role == "voter" && !m.Leaving {
			voting++
		}
	}
	f.Values["members"], f.Values["voting"] = float64(len(cl.Members)), float64(voting)
	f.note(voting < len(cl.Members), "%d of %d members are up and voting, node %d leads",
		voting, len(cl.Members), cl.Leader)
	return nil
}

func checkQueue(c *call, f *finding) error {
	q, err := c.queue(c.args[0])
	if err != nil {
		return err
	}
	most, _ := time.ParseDuration(c.text("max-age")) // the flag's type has checked it
	age := time.Duration(q.Waiting) * time.Second
	f.Values = map[string]float64{"depth": float64(q.Depth), "consumers": float64(q.Consumers), "oldest_seconds": age.Seconds()}
	bad := c.Flags().Changed("max-depth") && q.Depth > c.number("max-depth") || most > 0 && age > most || uint64(q.Consumers) < c.number("min-consumers")
	f.note(bad, "%s has %d messages and %d consumers; the oldest has waited for %v", q.Name, q.Depth, q.Consumers, age)
	return nil
}

const probeQueue = "oncemq.probe"

func checkProbe(c *call, f *finding) error {
	if err := c.do(http.MethodPut, admin.Path("queues", probeQueue), nil, nil); err != nil {
		return err
	}
	began, id := time.Now(), "ID:"+rand.Text()
	if _, err := c.send(probeQueue, &oncemq.Message{ID: id, TTL: time.Minute}); err != nil {
		return err
	}
	var removed admin.Moved
	var positions []uint64
	err := c.scan(admin.Browse{Queue: probeQueue, Selector: "JMSMessageID = '" + id + "'"}, func(m *admin.Message) (bool, error) {
		positions = append(positions, m.Position)
		return true, errEnough
	}, func(life uint64) (err error) {
		if positions != nil {
			removed, err = c.moveOnce(probeQueue, admin.Move{Life: life, Positions: positions})
		}
		return err
	})
	took := time.Since(began).Round(100 * time.Microsecond)
	f.Values["probe_seconds"] = took.Seconds()
	f.note(removed.Messages != 1, "%d message was stored, read and removed in %v", removed.Messages, took)
	return err
}
