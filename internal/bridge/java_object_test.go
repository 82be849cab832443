package bridge

import (
	"os"
	"testing"
)

// javaSample returns what ObjectOutputStream wrote for a list of collections, arrays, strings, numbers, a date, an
// enum, a class, a proxy, an Externalizable, an exception and repeated references.
func javaSample(tb testing.TB) []byte {
	body, err := os.ReadFile("testdata/objects.ser")
	if err != nil {
		tb.Fatal(err)
	}
	return body
}

func TestJavaObjectIsCutUnlessItHasEveryByte(t *testing.T) {
	body := javaSample(t)
	for n := len(javaHeader); n <= len(body); n++ {
		if got := isCutJavaObject(body[:n]); got != (n < len(body)) {
			t.Fatalf("with %d of %d bytes: cut is %v", n, len(body), got)
		}
	}
}

// FuzzJavaObject checks that no input panics, and that further bytes never make an object a cut one.
func FuzzJavaObject(f *testing.F) {
	f.Add(javaSample(f)[len(javaHeader):])
	f.Fuzz(func(t *testing.T, rest []byte) {
		body := append([]byte(javaHeader), rest...)
		if !isCutJavaObject(body) && isCutJavaObject(append(body, javaString)) {
			t.Error("a further byte has cut the object")
		}
	})
}
