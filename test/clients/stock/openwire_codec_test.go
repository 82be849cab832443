package stock

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/test/harness/clients"
)

func decodeHexFrame(t *testing.T, codec *openwire.Codec, text string) openwire.Command {
	t.Helper()
	b, err := hex.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	frame, _, err := openwire.ParseFrame(b, len(b))
	if err != nil {
		t.Fatal(err)
	}
	command, err := codec.Decode(frame)
	if err != nil {
		t.Fatalf("%.200s: %v", text, err)
	}
	return command
}

// changedFields describes the fields in which two commands of one type differ.
func changedFields(before, after openwire.Command) (text string) {
	for field, value := range reflect.ValueOf(after).Elem().Fields() {
		old := reflect.ValueOf(before).Elem().FieldByIndex(field.Index)
		if !reflect.DeepEqual(old.Interface(), value.Interface()) {
			text += fmt.Sprintf(" %s=%.60q", field.Name, fmt.Sprint(reflect.Indirect(value)))
		}
	}
	return text
}

// The Java client sets one field at a time. The codec must find it in the field that the list names, and write the same
// bytes again.
func TestOpenWireLayoutsAreThoseOfTheJavaClient(t *testing.T) {
	t.Parallel()
	const path = "testdata/openwire_fields.txt"
	listed, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, client := range clients.Pick(clients.ActiveMQ) {
		var empty openwire.Command
		found := map[string]bool{}
		for line := range strings.Lines(clients.Run(t, client, "WireFields")) {
			words := strings.Fields(line)
			version, err := strconv.Atoi(words[0])
			if err != nil {
				t.Fatal(err)
			}
			codec := openwire.Codec{Version: openwire.Version(version)}
			name, frame := words[1], words[2]
			command := decodeHexFrame(t, &codec, frame)
			if !strings.Contains(name, ".") {
				empty = command
			}
			changed := changedFields(empty, command)
			if changed == "" { // the codec skips this field
				continue
			}
			if strings.HasPrefix(changed, " Header=") {
				_, name, _ = strings.Cut(name, ".")
			}
			found[name+changed+"\n"] = true
			// The codec writes all options of a greeting, and never a null list of branches.
			differs := command.Type() == openwire.TypeWireFormatInfo ||
				command.Type() == openwire.TypeDataArrayResponse && name != "DataArrayResponse.Data"
			if again := hex.EncodeToString(codec.Append(nil, command)); again != frame && !differs {
				t.Errorf("%s: the codec writes %s for %s", client, again, line)
			}
		}
		for line := range strings.Lines(string(listed)) {
			if !found[line] {
				t.Errorf("%s: not decoded: %s", client, line)
			}
			delete(found, line)
		}
		for line := range found {
			t.Errorf("%s: not in %s: %s", client, path, line)
		}
	}
}

func TestJavaClientReadsItsOpenWireMessagesAfterConversion(t *testing.T) {
	t.Parallel()
	for _, client := range clients.Pick(clients.ActiveMQ) {
		var failure bytes.Buffer
		program := clients.Command(t, client, "WireBodies")
		program.Stderr = &failure
		input, err := program.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		output, err := program.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := program.Start(); err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(output)
		lines.Buffer(nil, 4<<20)
		codec := openwire.Codec{Version: openwire.MaxVersion}
		converter := openwire.Converter{JavaClient: true}
		for lines.Scan() {
			m := decodeHexFrame(t, &codec, lines.Text()).(*openwire.Message)
			stored, err := converter.ToStored(nil, m, m.Destination, m.ReplyTo, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			converter.FromStored(m, &openwire.Delivery{Stored: stored})
			if _, err := fmt.Fprintf(input, "%x\n", codec.Append(nil, m)); err != nil {
				t.Fatal(err)
			}
		}
		if err := program.Wait(); err != nil {
			t.Errorf("%s: %v\n%s", client, err, &failure)
		}
	}
}
