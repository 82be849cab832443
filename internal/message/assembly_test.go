package message

import (
	"bytes"
	"testing"
)

func TestAssemblyJoinsPartsOfAnySize(t *testing.T) {
	var a Assembly
	var want []byte
	for size := range 300 {
		part := bytes.Repeat([]byte{byte(size)}, size*size%977)
		a.Add(part)
		want = append(want, part...)
		clear(part)
	}
	if a.Len() != len(want) || !bytes.Equal(a.Join([]byte("end")), append(want, "end"...)) || a.Len() != 0 {
		t.Error("the parts were not joined as they came")
	}
}
