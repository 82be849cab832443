package manual

import (
	"maps"
	"slices"
	"testing"
)

func TestParseSeparatesCodeFromProse(t *testing.T) {
	page := Parse("a.md", "# Retry, then `dlq`\n[a](b.md#c) `x[i](y)` ![d](e.svg \"title\")\n"+
		"  ```sh\n# no heading\n[no](link)\n  ```\n## Retry, then `dlq`\n## See [this](f.md)\n"+
		"<a id=\"C9\"></a>\n[ref]: g.md\n")
	if got, want := page.Blocks, []Block{{"sh", "# no heading\n[no](link)\n", 4}}; !slices.Equal(got, want) {
		t.Errorf("blocks %+v, want %+v", got, want)
	}
	if got, want := page.Links(), []string{"b.md#c", "e.svg", "f.md", "g.md"}; !slices.Equal(got, want) {
		t.Errorf("links %q, want %q", got, want)
	}
	want := []string{"C9", "retry-then-dlq", "retry-then-dlq-1", "see-this"}
	if got := slices.Sorted(maps.Keys(page.Anchors())); !slices.Equal(got, want) {
		t.Errorf("anchors %q, want %q", got, want)
	}
}
