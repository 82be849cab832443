package adminapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
)

// ParseAssignments reads NAME=VALUE arguments with ReadSetting. Errors wrap ErrSetting.
func ParseAssignments(args []string) (Settings, error) {
	s := make(Settings, len(args))
	for _, arg := range args {
		name, text, ok := input.Assignment(arg)
		if !ok {
			return nil, fmt.Errorf("%w: %.100q isn't of the form setting=value, such as max-messages=10000",
				ErrSetting, arg)
		}
		if _, again := s[name]; again {
			return nil, fmt.Errorf("%w: %s is given twice", ErrSetting, name)
		}
		v, err := ReadSetting(name, text)
		if err != nil {
			return nil, err
		}
		s[name] = v
	}
	return s, nil
}

// ReadSetting converts a value as a person writes it, such as 30s or 10MiB, to its form in the admin API, which nodes
// of every release accept. Errors wrap ErrSetting.
func ReadSetting(name, text string) (v any, err error) {
	info := settingNamed(name)
	if info == nil {
		return nil, noSetting(name)
	}
	switch info.Kind {
	case command.SettingText:
		v, err = text, input.CheckUTF8(text)
	case command.SettingChoice:
		v = strings.ToLower(input.Clean(text))
	case command.SettingFlag:
		v, err = input.Bool(text)
	case command.SettingFactor:
		v, err = readFactor(text)
	case command.SettingRate:
		var rate command.Rate
		rate, err = readRate(text)
		v = rate.String()
	case command.SettingNumber:
		v, err = readNumber(info, text)
	}
	if err = cmp.Or(checkOneSetting(text), err); err != nil {
		return nil, fmt.Errorf("%w: %s %.100q: %w", ErrSetting, name, text, err)
	}
	_, err = parseSetting(info, v)
	return v, err
}

// checkOneSetting refuses a value into which the next setting has slipped.
func checkOneSetting(text string) error {
	separates := func(c rune) bool { return unicode.IsSpace(c) || c == ',' || c == ';' }
	for _, word := range strings.FieldsFunc(text, separates) {
		if name, _, assigns := strings.Cut(word, "="); assigns && IsSetting(name) {
			return fmt.Errorf("it contains the setting %s; give each setting a line or an argument of its own", name)
		}
	}
	return nil
}

// WithUnit returns a setting's number as a person writes it, such as 7d or 10MiB. Any other value is returned as it is.
func WithUnit(name string, value any) any {
	number, _ := value.(json.Number)
	n, err := number.Int64()
	info := settingNamed(name)
	if err != nil || n == 0 || info == nil {
		return value
	}
	for _, u := range displayUnits[info.Unit] {
		if n%u.size == 0 {
			return fmt.Sprint(n/u.size, u.suffix)
		}
	}
	return value
}

// displayUnits has the console's units, the largest first, by the stored unit.
var displayUnits = map[string][]struct {
	suffix string
	size   int64
}{
	command.UnitMilliseconds: {{"d", 86_400_000}, {"h", 3_600_000}, {"m", 60_000}, {"s", 1000}, {"ms", 1}},
	command.UnitBytes:        {{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}},
}

// IsSetting reports whether a policy has a setting of this name.
func IsSetting(name string) bool { return settingNamed(name) != nil }

func noSetting(name string) error {
	names := settingNames()
	if question := input.DidYouMean(name, strings.Split(names, ", ")); question != "" {
		return fmt.Errorf("%w: there is no setting %.100q%s The settings are %s", ErrSetting, name, question, names)
	}
	return fmt.Errorf("%w: there is no setting %.100q; the settings are %s", ErrSetting, name, names)
}

func readFactor(text string) (json.Number, error) {
	r, err := input.Decimal(text)
	if err != nil {
		return "", err
	}
	if !new(big.Rat).Mul(r, big.NewRat(100, 1)).IsInt() {
		return "", errors.New("it has more than two decimal places; round it")
	}
	return json.Number(strings.TrimSuffix(strings.TrimRight(r.FloatString(2), "0"), ".")), nil
}

// readRate reads 0, or a count and a period such as 100/s or 10/5m.
func readRate(text string) (command.Rate, error) {
	before, after, hasPeriod := strings.Cut(text, "/")
	count, err := input.Number(before)
	switch {
	case err == nil && count == 0 && !hasPeriod:
		return 0, nil
	case err != nil || !hasPeriod:
		return 0, errors.New("not a rate; write a whole number and a period, such as 100/s, 10/5m or 5000/h")
	case count == 0:
		return 0, errors.New("it would allow no delivery; write 0 for no limit, or pause the queue")
	case count > command.MaxRateCount:
		return 0, fmt.Errorf("too many; write at most %d", command.MaxRateCount)
	}
	if after = input.Clean(after); strings.IndexFunc(after, unicode.IsLetter) == 0 {
		after = "1" + after
	}
	period, err := input.Duration(after)
	switch ms := uint64(period.Milliseconds()); {
	case err != nil:
		return 0, fmt.Errorf("its period: %w", err)
	case ms < command.MinRatePeriod || ms > command.MaxRatePeriod || period%time.Millisecond != 0:
		return 0, errors.New("its period must be from 1s to 366d, in whole milliseconds")
	default:
		return command.NewRate(count, ms), nil
	}
}

func readNumber(info *command.SettingInfo, text string) (_ json.Number, err error) {
	var n uint64
	limit := strconv.FormatUint(info.Max, 10)
	switch info.Unit {
	case command.UnitMilliseconds:
		n, err = input.Milliseconds(text)
		limit = fmt.Sprintf("%dd, which is %s milliseconds", info.Max/(24*3_600_000), limit)
	case command.UnitBytes:
		var size int64
		size, err = input.Size(text)
		n, limit = uint64(size), input.FormatSize(int64(info.Max))
	case command.UnitPercent:
		n, err = input.Number(strings.TrimSuffix(input.Clean(text), "%"))
		limit += "%"
	default:
		n, err = input.Number(text)
	}
	if n > info.Max {
		err = fmt.Errorf("too large; write at most %s", limit)
	}
	return json.Number(strconv.FormatUint(n, 10)), err
}

// CheckNoPrefix refuses a name or pattern that begins with a prefix such as queue://. The broker removes the prefix
// from the address that a client gives, so no client would ever reach such a name.
func CheckNoPrefix(name string) error {
	rest, routing := command.CutPrefix(name)
	if routing == command.AnyRouting {
		return nil
	}
	return fmt.Errorf("%.300q would match no address, because the prefix %s is not part of a name; write %.300q",
		name, strings.TrimSuffix(name, rest), rest)
}
