package config

import "testing"

func TestEverySettingHasOneSubject(t *testing.T) {
	titles := map[string][]string{}
	for _, subject := range Subjects() {
		for _, s := range subject.Settings {
			titles[s.Name] = append(titles[s.Name], subject.Title)
		}
	}
	for _, s := range Settings() {
		if len(titles[s.Name]) != 1 {
			t.Errorf("%s has the subjects %q in subjects.go, want one", s.Name, titles[s.Name])
		}
	}
}
