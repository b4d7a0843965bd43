package rdbfile

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"
)

func TestScanReadsEveryTypeOfRealServers(t *testing.T) {
	for name, want := range map[string][]string{
		"redis-6.0": nil, "redis-7.0": nil, "valkey-9.1": nil, "redis-8.0": {"vectorset"}, "redis-8.8": {"vectorset"},
	} {
		content := readSample(t, "types-"+name)
		needs, complete := Scan(bytes.NewReader(content))
		if !complete || needs.Databases != 10 || !slices.Equal(needs.ModuleTypes, want) {
			t.Errorf("%s: got %+v, complete = %v; want 10 databases and %v", name, needs, complete, want)
		}
		if _, complete := Scan(bytes.NewReader(content[:len(content)-trailerSize])); complete {
			t.Errorf("%s: the scan finished before the end of the file", name)
		}
	}
}

func TestScanStopsAtAnUnknownType(t *testing.T) {
	needs, complete := Scan(strings.NewReader("REDIS0099\xfe\x01\x63\x01k\xfe\x09\xff"))
	if complete || needs.Databases != 2 {
		t.Errorf("got %+v, complete = %v; want an incomplete scan with 2 databases", needs, complete)
	}
}

func TestTypeIsMissingOnlyIfNoModuleCanProvideIt(t *testing.T) {
	needs := Needs{ModuleTypes: []string{"vectorset", "ReJSON-RL", "extratype"}}
	for modules, want := range map[string]string{
		"": "vectorset ReJSON-RL extratype", "lua vectorset": "ReJSON-RL extratype",
		"bf": "vectorset ReJSON-RL", "json": "vectorset", "custom": "",
	} {
		if got := strings.Join(needs.MissingTypes(strings.Fields(modules)), " "); got != want {
			t.Errorf("with the modules %q: got %q; want %q", modules, got, want)
		}
	}
}

func TestFormatsWithoutChecksumAreAcceptedUnlessTruncated(t *testing.T) {
	for _, format := range []string{"2", "3", "4"} {
		content := "REDIS000" + format + "\xfe\x00\x00\x01k\x02v\xff\xff"
		for size := range len(content) + 1 {
			s, err := Verify(strings.NewReader(content), int64(size), io.Discard)
			if (err == nil) != (size == len(content)) || s.HasChecksum {
				t.Errorf("%q: got %+v, %v", content[:size], s, err)
			}
		}
	}
}

func TestCompressedFileOfValkeyIsNamed(t *testing.T) {
	_, err := verify([]byte("VCS\x01\x01\x00\x01\x04\x22\x4d\x18"), 4)
	if err == nil || !strings.Contains(err.Error(), "Valkey 9.2") {
		t.Errorf("got %v; want an error that names Valkey 9.2", err)
	}
}
