// Package files connects package config to the files of this machine, and reads the files that hold a single value.
package files

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
)

// Input returns the sources of a configuration that consists of the command-line arguments and this machine's files.
func Input(args ...string) (config.Input, error) {
	workDir, err := os.Getwd()
	return config.Input{Args: args, WorkDir: workDir, Read: userfile.Read, Glob: filepath.Glob}, err
}

// ReadValue returns the [Value] of a file, such as a password file.
func ReadValue(path string) (string, error) {
	content, err := userfile.Read(path)
	if err != nil {
		return "", err
	}
	return Value("file "+path, content)
}

// Value returns content as UTF-8 text without trailing line breaks. Errors begin with the name of the source.
func Value(source, content string) (string, error) {
	text, err := config.NormalizeText(content)
	if err != nil {
		return "", fmt.Errorf("%s %w", source, err)
	}
	if !utf8.ValidString(text) {
		return "", fmt.Errorf("%s does not contain valid UTF-8", source)
	}
	return strings.TrimRight(text, "\n"), nil
}
