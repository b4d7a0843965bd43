package detector

import (
	"slices"
	"testing"
)

func TestInfoFieldsYieldsEachFieldInOrder(t *testing.T) {
	const text = "# Server\r\nconfig_file:\r\nmaster_host:::1\r\n\r\n# Modules\r\nmodule:name=a\nmodule:name=b"
	var got []string
	for name, value := range InfoFields(text) {
		got = append(got, name+" "+value)
	}
	if want := []string{"config_file ", "master_host ::1", "module name=a", "module name=b"}; !slices.Equal(got, want) {
		t.Errorf("got %q; want %q", got, want)
	}
}
