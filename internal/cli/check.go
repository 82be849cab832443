package cli

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/config"
)

// errUnknown is returned by a check that could not determine its result.
var errUnknown = errors.New("oncemq: a check could not be run")

func checkCommand() *cobra.Command {
	queue := checker(anyNode, "queue QUEUE", "Check a queue's depth, age and consumers", diagnoseHealth)
	queue.Flags().Uint64("max-depth", 0, "critical above `N` messages (default: no limit)")
	queue.Flags().Duration("max-age", 0, "critical if a message has waited longer than `TIME` (default: no limit)")
	queue.Flags().Uint64("min-consumers", 0, "critical below `N` consumers")
	cert := checker(thisNode, "cert", "Check when the node's certificates expire", diagnoseHealth)
	cert.Flags().Uint64("days", adminapi.DefaultCertDays, "critical if a certificate expires within `N` days")
	disk := checker(thisNode, "disk", "Check the node's free disk space", diagnoseHealth)
	disk.Flags().Uint64("min-free", adminapi.DefaultMinFree, "critical below `PERCENT` free")
	return noun("check", "Run health checks for monitoring systems\nExit status: 0 OK, 2 critical, 3 unknown.", queue,
		cert, disk, productionCommand(),
		checker(thisNode, "node", "Check that the node is running and has no alarms", diagnoseHealth),
		checker(thisNode, "ready", "Check that the node is ready for clients; needs no API token", diagnoseHealth),
		checker(anyNode, "cluster", "Check that all members are up and reach each other, and that enough take clients",
			diagnoseHealth),
		checker(anyNode, "standby", "Check that all standbys are up and less than 30 s behind", diagnoseHealth),
		checker(anyNode, "probe", "Check that a message can be stored, read and removed, using the queue "+probeQueue,
			checkProbe))
}

func checker(nodes reach, use, about string, check func(*call) adminapi.Finding) *cobra.Command {
	var wait time.Duration
	c := withTarget(local(use, about, func(c *call) (err error) {
		format := c.text("format")
		if !slices.Contains([]string{"text", "nagios", "prometheus", "json"}, format) {
			return config.Fault("format", format, "not a format", "text, nagios, prometheus or json")
		}
		var last atomic.Pointer[adminapi.Finding]
		last.Store(&adminapi.Finding{Text: "no result yet"})
		if wait > 0 {
			defer waiting(c.ErrOrStderr(), func() string { return "the check to pass: " + last.Load().Text })()
		}
		for end := time.Now().Add(wait); ; {
			var f adminapi.Finding
			if c.api, err = clientOf(c.Command); err == nil {
				f = check(c)
			} else {
				f = diagnose.Failed(c.Name(), err)
			}
			f.Text = withoutPrefixes(f.Text)
			for i, part := range f.Parts {
				f.Parts[i].Text = withoutPrefixes(part.Text)
			}
			last.Store(&f)
			if f.Status == adminapi.CheckOK || time.Now().After(end) || !sleep(c.Context(), pollEvery) {
				failure := map[string]error{adminapi.CheckCritical: errCheck, adminapi.CheckUnknown: errUnknown}[f.Status]
				return cmp.Or(printFinding(c, &f, format), failure)
			}
		}
	}), nodes)
	c.Flags().String("format", "text", "`FORMAT`: text, nagios, prometheus or json")
	c.Flags().DurationVar(&wait, "wait", 0, "retry for up to `TIME` until the check passes")
	return c
}

func printFinding(c *call, f *adminapi.Finding, format string) error {
	names, text := slices.Sorted(maps.Keys(f.Values)), fmt.Sprintf("%s %s: %s", f.Status, f.Check, quoteIfUnsafe(f.Text))
	switch format {
	case "json":
		return json.NewEncoder(c.OutOrStdout()).Encode(f)
	case "text":
		for _, part := range f.Parts {
			text += fmt.Sprintf("\n  %s %s: %s", part.Status, part.Check, quoteIfUnsafe(part.Text))
		}
		for _, advice := range f.Advice {
			text += "\n  advice: " + quoteIfUnsafe(advice)
		}
	case "nagios":
		text = strings.ReplaceAll(text, "|", "/") + " |"
		for _, name := range names {
			text += " " + name + "=" + strconv.FormatFloat(f.Values[name], 'f', -1, 64)
		}
		text = strings.TrimSuffix(text, " |")
	case "prometheus":
		labels := fmt.Sprintf(`check="%s",of="%s"`, f.Check,
			strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(strings.Join(c.args, "")))
		series := func(name, help string, v any) string {
			return fmt.Sprintf("# HELP oncemq_check_%s %s\n# TYPE oncemq_check_%[1]s gauge\n"+
				"oncemq_check_%[1]s{%[3]s} %v", name, help, labels, v)
		}
		text = series("status", "0 OK, 2 critical, 3 unknown.",
			map[string]int{adminapi.CheckCritical: exitWrong, adminapi.CheckUnknown: exitUnknown}[f.Status])
		for _, name := range names {
			text += "\n" + series(name, "Value measured by the check.", f.Values[name])
		}
	}
	return c.printResult(f, "%s", text)
}

// diagnoseHealth runs the check that has the command's name.
func diagnoseHealth(c *call) adminapi.Finding {
	check := adminapi.Check{
		Name: c.Name(), Queue: strings.Join(c.args, ""),
		Days: c.number("days"), MinFree: c.number("min-free"), MinConsumers: c.number("min-consumers"),
	}
	check.MaxAge, _ = time.ParseDuration(c.text("max-age")) // the flag's type has checked it
	if depth := c.number("max-depth"); c.Flags().Changed("max-depth") {
		check.MaxDepth = &depth
	}
	return diagnose.Service{}.Check(c.Context(), c.api, check)
}

const probeQueue = "oncemq.probe"

// checkProbe runs in the command rather than in the admin API, because it measures the whole path from this
// machine.
func checkProbe(c *call) adminapi.Finding {
	if err := tell(c, adminapi.CreateQueue(probeQueue)); err != nil {
		return diagnose.Failed(c.Name(), err)
	}
	began, id := time.Now(), "ID:"+rand.Text()
	if _, err := c.send(probeQueue, &oncemq.Message{ID: id, TTL: time.Minute}); err != nil {
		return diagnose.Failed(c.Name(), err)
	}
	var removed adminapi.Moved
	var positions []uint64
	browse := adminapi.Browse{Queue: probeQueue, Selector: "JMSMessageID = '" + id + "'"}
	err := c.scan(browse, func(m *adminapi.Message) (bool, error) {
		positions = append(positions, m.Position)
		return true, errEnough
	}, func(slice adminapi.Slice) (err error) {
		if positions != nil {
			removed, err = c.moveOnce(probeQueue, adminapi.Move{Incarnation: slice.Incarnation, Positions: positions})
		}
		return err
	})
	took := time.Since(began).Round(100 * time.Microsecond)
	f := adminapi.Finding{Check: c.Name(), Status: adminapi.CheckOK}
	f.Text = fmt.Sprintf("%d message was stored, read and removed in %v", removed.Messages, took)
	if err != nil {
		f = diagnose.Failed(c.Name(), err)
	} else if removed.Messages != 1 {
		f.Status = adminapi.CheckCritical
	}
	f.Values = map[string]float64{"probe_seconds": took.Seconds()}
	return f
}
